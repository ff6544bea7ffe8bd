import { connect } from 'pubsub-toolkit';

/** Runs an emulator inside the server, and answers with a delayed message. */
export async function POST() {
  const ptk = await connect({ projectId: 'local', emulator: true });
  const { promise, resolve } = Promise.withResolvers();
  await ptk.subscribe('calls', (message) => resolve(message.text()));
  await ptk.publish('calls', { text: 'reminder', delayMs: 100 });
  const text = await promise;
  await ptk.close();
  return new Response(text);
}
