import { createHmac } from 'node:crypto';
import { expect, onTestFinished, vi } from 'vitest';
import { invoiceMonthly } from '../../examples/schedule.ts';
import { syncPrices } from '../../examples/schedule-no-overlap.ts';
import { type Export, exportsOf, runExports } from '../../examples/tenant-limit.ts';
import { acceptWebhook, saveAccounts } from '../../examples/webhooks.ts';
import { postgres } from '../../src/entry/postgres.ts';
import { newDatabase } from './database.ts';
import { burst, burstSize, eventually, example } from './example.ts';
import { expectInterleaved } from './program.ts';

example('schedule.ts', 'each late run invoices the month of its due time', async ({ connect }) => {
  const ptk = await connect();
  const invoiced: string[] = [];
  await invoiceMonthly(ptk, async (plan, month) => void invoiced.push(`${plan} ${month}`));
  const id = 'invoice-runs/monthly';
  const months = ['2020-01', '2020-02', '2020-03'];
  for (const month of months) {
    await eventually(() => ptk.delays.reschedule(id, `${month}-01T06:00:00Z`)).toBe('rescheduled');
    await eventually(() => invoiced).toContain(`monthly ${month}`);
  }
  expect(invoiced).toHaveLength(months.length);
  await eventually(() => ptk.delays.cancel(id)).toBe('cancelled');
});

example(
  'schedule-no-overlap.ts',
  'two workers skip every message during a run, and run the next occurrence after it',
  async ({ connect, databases }) => {
    const { pool, column } = await newDatabase('create table runs (n int)');
    databases.push(postgres(pool));
    const skipped = vi.spyOn(console, 'warn').mockImplementation(() => {});
    const finish = Promise.withResolvers<void>();
    const [ptk, other] = [
      await connect({ database: postgres(pool) }),
      await connect({ database: postgres(pool) }),
    ];
    onTestFinished(() => {
      finish.resolve();
      skipped.mockRestore();
    });
    let runs = 0;
    for (const worker of [ptk, other])
      await syncPrices(worker, async (transaction) => {
        await transaction.query('insert into runs values ($1)', [++runs]);
        await finish.promise;
      });
    const runNow = () =>
      eventually(() => ptk.delays.reschedule('price-sync', { delayMs: 0 })).toBe('rescheduled');

    await runNow();
    await eventually(() => runs).toBe(1);
    await runNow();
    await eventually(() => skipped.mock.calls).toEqual([[expect.any(String), expect.any(Date)]]);
    await ptk.publish(
      'price-sync',
      burst.map(() => ({ json: {} })),
    );
    await eventually(() => skipped.mock.calls.length).toBe(1 + burstSize);
    finish.resolve();
    await eventually(() => column('select n from runs')).toEqual([1]);
    await runNow();
    await eventually(() => column('select n from runs')).toEqual([1, 2]);
    await eventually(() => ptk.delays.cancel('price-sync')).toBe('cancelled');
  },
);

example(
  'tenant-limit.ts',
  'two workers run three jobs of a busy tenant at once, beside the job of another tenant',
  async ({ connect }) => {
    const [ptk, other] = [await connect(), await connect()];
    const finish = Promise.withResolvers<void>();
    onTestFinished(() => finish.resolve());
    const done: string[] = [];
    let [running, most] = [0, 0];
    const run = async ({ id, tenant }: Export) => {
      if (tenant === 'busy') {
        most = Math.max(most, ++running);
        await finish.promise;
        running -= 1;
      }
      done.push(id);
    };
    for (const worker of [ptk, other]) await runExports(worker, run);
    const jobs = burst.map((n) => ({ id: `export-${n}`, tenant: 'busy' }));
    await exportsOf(ptk).publish(jobs);
    await eventually(() => running).toBe(3);
    await exportsOf(ptk).publish({ id: 'other', tenant: 'quiet' });
    await eventually(() => done).toEqual(['other']);
    finish.resolve();
    await eventually(() => done.toSorted()).toEqual([...jobs.map(({ id }) => id), 'other'].sort());
    expect(most).toBe(3);
  },
);

example(
  'webhooks.ts',
  'repeated events run once, a late event changes nothing, and bad requests publish nothing',
  async ({ connect, databases }) => {
    const { pool, column } = await newDatabase(
      'create table accounts (id text primary key, version bigint, status text)',
    );
    databases.push(postgres(pool));
    const logged = vi.spyOn(console, 'error').mockImplementation(() => {});
    onTestFinished(() => logged.mockRestore());
    const ptk = await connect({ database: postgres(pool) });
    const handled: string[] = [];
    await ptk.subscribe('audit', ({ key }) => void handled.push(key), { topic: 'account-events' });
    const accounts = await saveAccounts(ptk);

    const secret = 'the secret of the test';
    const sign = (body: string) => createHmac('sha256', secret).update(body).digest('hex');
    const post = async (body: string, signature = sign(body), toolkit = ptk) => {
      const init = { method: 'POST', headers: { 'x-signature': signature }, body };
      return (await acceptWebhook(toolkit, secret, new Request('http://localhost', init))).status;
    };
    const event = (account: string, version: number, status: string, attempt = 1) =>
      JSON.stringify({ id: `${account}/${version}`, account, version, status, attempt });

    const unsent = event('other', 1, 'active');
    for (const signature of ['', 'not hex', sign('another body')])
      expect(await post(unsent, signature)).toBe(401);
    for (const body of ['', '{', 'null', '{"id":"event-1"}']) expect(await post(body)).toBe(400);
    for (const body of [event('a'.repeat(1_100), 1, 'active'), event('other', 1, 'a\0')])
      expect(await post(body)).toBe(400);
    expect(logged).toHaveBeenCalledTimes(6);
    const closed = await connect({ database: postgres(pool) });
    await closed.close();
    await expect(post(unsent, sign(unsent), closed)).rejects.toThrow('closed');

    const names = burst.map((n) => `account-${n}`);
    await Promise.all(
      names.map(async (name) => {
        expect(await post(event(name, 1, 'trialing'))).toBe(204);
        expect(await post(event(name, 3, 'active'))).toBe(204);
        expect(await post(event(name, 3, 'active', 2))).toBe(204);
        expect(await post(event(name, 2, 'past_due'))).toBe(204);
      }),
    );
    await expect(post(event('account-0', 3, 'closed'))).rejects.toMatchObject({
      code: 'KEY_CONFLICT',
    });

    await eventually(() => handled.length).toBeGreaterThanOrEqual(3 * burstSize);
    expectInterleaved(
      handled,
      names.map((name) => [1, 3, 2].map((version) => `${name}/${version}`)),
    );
    // The late event leaves no row, so the stream's position shows that it has run.
    for (const name of names)
      await eventually(() => ptk.streams.status('accounts', name)).toMatchObject({ last: 3 });
    await accounts.close();
    expect(await column("select id || ' ' || status from accounts")).toEqual(
      names.map((name) => `${name} active`).sort(),
    );
  },
);
