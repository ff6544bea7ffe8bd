import { onInit } from 'firebase-functions';
import { onMessagePublished } from 'firebase-functions/pubsub';
import { onSchedule } from 'firebase-functions/scheduler';
import { connect } from 'pubsub-toolkit';

let ptk;
let shipping;
const ship = (message, { transaction }) =>
  transaction.create(ptk.firestore.doc(`shipments/${message.key}`), message.json());

// `firebase deploy` also loads this file locally, but skips `onInit`.
onInit(async () => {
  ptk = await connect();
  const options = { transaction: true, token: 'platform' };
  shipping = await ptk.receive('shipping', ship, options);
});

// Without its own option `retry: true`, Firebase drops nacked messages.
export const onOrder = onMessagePublished({ topic: 'orders', retry: true }, (event) =>
  shipping.event(event),
);
export const work = onSchedule('every 1 minutes', async () => void (await ptk.tick()));
