import type { Delivered, Toolkit } from 'pubsub-toolkit';
import { payloadFingerprint, payloadKey } from 'pubsub-toolkit/keys';

/** Start with `shadow: true`, and remove it once the report shows no surprise. */
export const subscribeInvoices = (ptk: Toolkit, handle: (message: Delivered) => unknown, shadow: boolean) =>
  ptk.subscribe('invoices', handle, {
    topic: 'orders',
    key: payloadKey('$.id'),
    fingerprint: payloadFingerprint('$.id', '$.total'), // the publisher sets sentAt anew when it retries
    shadow,
  });

/** For example `{ duplicates: 12, conflicts: 0, malformed: 0 }`. */
export async function shadowReport(ptk: Toolkit) {
  const { subscriptions } = await ptk.health();
  return subscriptions.find(({ name }) => name === 'invoices')?.shadow;
}
