import type { Toolkit } from 'pubsub-toolkit';

/** The new total, the receipts and the records that the payments are done commit together. */
export const addUpPayments = (ptk: Toolkit) =>
  ptk.subscribe(
    'payments',
    async (messages, { transaction, send }) => {
      const totals = ptk.firestore.doc('totals/payments');
      let cents = (await transaction.get(totals)).get('cents') ?? 0;
      for (const message of messages) {
        cents += message.json().cents;
        await send({ topic: 'receipts', json: message.json() }, message);
      }
      transaction.set(totals, { cents });
    },
    { transaction: true, batch: { size: 100, waitMs: 200 }, concurrency: 1 },
  );
