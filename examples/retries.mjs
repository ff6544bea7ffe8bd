import { deadLetter, retry } from 'pubsub-toolkit';

/** Sends each order to a CRM that is sometimes down, and sometimes asks for a pause. */
export function syncToCrm(ptk, send) {
  const handle = async (message, { attempt, idempotencyKey }) => {
    const response = await send(message.json(), { attempt, idempotencyKey });
    if (response.status === 429) return retry({ delayMs: 600_000 });
    if (response.status === 422) return deadLetter('refused', 'no such customer');
    if (response.status >= 500) throw new Error(`the CRM answered ${response.status}`);
  };
  return ptk.subscribe('crm', handle, { topic: 'orders', retry: { attempts: 8, minMs: 1_000, maxMs: 3_600_000 } });
}
