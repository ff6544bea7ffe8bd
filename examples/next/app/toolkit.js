import { connect } from 'pubsub-toolkit';

async function start() {
  const ptk = await connect();
  const ship = (message, { transaction }) =>
    transaction.create(ptk.firestore.doc(`shipments/${message.key}`), message.json());
  try {
    const options = { topic: 'orders', transaction: true };
    const shipping = await ptk.receive('shipping', ship, options);
    return { ptk, shipping };
  } catch (error) {
    await ptk.close();
    throw error;
  }
}

/** One connection for all routes. After a failure, the next request connects again. */
export function toolkit() {
  globalThis.startedToolkit ??= start().catch((error) => {
    globalThis.startedToolkit = undefined;
    throw error;
  });
  return globalThis.startedToolkit;
}
