import type { FaultOf } from '../../../examples/shop/local/payment-api.ts';
import { confirm, type Stage } from '../stage.ts';
import { blockedCustomers } from '../tables.ts';
import { isBlock } from './outage.ts';

/** The `retry.attempts` of billing. */
const attempts = 5;

/**
 * Places an order for which the payment API misbehaves as `mistreat` says, and a second order of
 * the same customer.
 * @returns the finding of `doctor`, once the stream is blocked and the API behaves normally again
 */
export async function blockStream(stage: Stage, customer: string, mistreat: FaultOf) {
  const [bad, next] = [stage.newOrder(customer), stage.newOrder(customer)];
  let calls = 0;
  const end = stage.payments.inject((order, caller) => {
    if (order !== bad.id) return undefined;
    calls += 1;
    return mistreat(order, caller);
  });
  await Promise.all([stage.customers.place(bad), stage.customers.place(next)]);
  await stage.until(`${customer} is blocked`, async () =>
    (await blockedCustomers(stage)).includes(customer),
  );
  // Allows two calls fewer than attempts, because a crash can use up an attempt before the payment
  // API is called.
  confirm(calls >= attempts - 2, `the order of ${customer} was retried`);
  const finding = await stage.operator.diagnose('billing', `the block of ${customer}`, (findings) =>
    findings.find((one) => isBlock(one) && one.stream === customer),
  );
  end();
  stage.say(`${customer} is blocked after ${calls} calls: ${finding.why}`);
  const isCharged = stage.payments.charges().some(({ order }) => order === next.id);
  confirm(!isCharged, `the next order of ${customer} has waited`);
  return { finding, bad, next };
}

/** The payment API never answers for one order. */
export async function hangingMessage(stage: Stage): Promise<void> {
  const { finding } = await blockStream(stage, 'customer-0', () => 'hang');
  confirm(finding.diagnosis?.failure?.name === 'TimeoutError', 'the hanging handler timed out');
  await stage.operator.recover('the hanging message', 'billing', finding.command);
}

/** Every process that charges one order dies, as if it ran out of memory. */
export async function crashingMessage(stage: Stage): Promise<void> {
  let crashes = 0;
  const { finding } = await blockStream(stage, 'customer-1', (_order, caller) => {
    const worker = stage.services.billing.instances().find(({ name }) => name === caller);
    if (worker?.child.kill('SIGKILL')) crashes += 1;
    return 'hang';
  });
  confirm(crashes >= 2, 'the message crashed its process repeatedly');
  await stage.operator.recover('the crashing message', 'billing', finding.command);
}
