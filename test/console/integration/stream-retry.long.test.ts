import { expect, test } from 'vitest';
import { pageSaying } from '../../support/clients/plain-page.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connectedAnew, emulator } = connections();

test("the Failures page has the time of a stream's retry, and a button that runs it now", async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  const handler = () => {
    if (++runs === 1) throw new TypeError('no');
  };
  await ptk.subscribe('billing', handler, {
    topic: 'orders',
    retry: { minMs: 3_600_000, maxMs: 3_600_000 },
    pull: { sweepEveryMs: 1_000 },
  });
  await ptk.publish('orders', { stream: 'order-17', key: 'paid', json: {} });
  const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId });
  const page = await pageSaying(`${url}once`, 'Retry now');
  expect(page.markup).not.toContain('when redelivered');
  const form = page.formOf('Retry now');
  expect(form).toMatchObject({ consumer: 'billing', stream: 'order-17', number: '1' });
  expect((await page.submit(form)).outcome).toContain('will be retried');
  await expect.poll(() => runs).toBe(2);
});
