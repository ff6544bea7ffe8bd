import { expect, test } from 'vitest';
import { postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { recordedClients } from '../support/busy-worker.ts';

const { begin } = postgresConnections();
const count = 200;
const ids = Array.from({ length: count }, (_, index) => `m${index}`);
const later = (id: string, more = {}) => ({ id, key: id, text: '', delayMs: 3_600_000, ...more });

/** Without timers, so that every statement belongs to a call. */
async function counting() {
  const { Client, sent } = recordedClients();
  const world = await begin({ pool: { Client }, connect: { relay: false } });
  await world.ptk.publish('orders', later('warm', { stream: 'warm' }));
  await world.ptk.tick();
  const statementsOf = async (work: () => Promise<unknown>) => {
    sent.length = 0;
    await work();
    return sent.length;
  };
  return { ...world, statementsOf };
}

test('concurrent delayed publishes, cancellations and releases share their statements', async () => {
  const { ptk, statementsOf } = await counting();
  const all = (call: (id: string) => Promise<unknown>) => () => Promise.all(ids.map(call));
  expect(await statementsOf(() => ptk.publish('orders', later('lone')))).toBeLessThanOrEqual(4);
  for (const work of [
    all((id) => ptk.publish('orders', later(id))),
    all((id) => ptk.delays.cancel(id)),
    all((id) => ptk.publish('orders', later(id, { stream: id, delayMs: 0 }))),
    async () => expect(await ptk.tick()).toMatchObject({ published: count }),
  ])
    expect(await statementsOf(work)).toBeLessThan(count / 2);
});

test('a locked stream or a refused id holds up no call that has shared its transaction', async () => {
  const { ptk } = await counting();
  await ptk.publish('bills', later('taken'));
  const inStream = (id: string) => ptk.publish('orders', later(id, { stream: id }));
  let waiting: Promise<unknown> | undefined;
  await ptk.transaction(async (transaction) => {
    await ptk.publish('orders', { stream: 'locked', key: 'first', text: '' }, { transaction });
    const alone = (id: string) =>
      ptk.publish('orders', later(id, { stream: id }), { transaction: false });
    waiting = alone('locked');
    expect(await Promise.all(['a', 'b'].map(alone))).toMatchObject([
      { sequence: 1 },
      { sequence: 1 },
    ]);
  });
  expect(await waiting).toMatchObject({ sequence: 2 });
  expect(await Promise.allSettled(['c', 'taken', 'd'].map(inStream))).toMatchObject([
    { value: { sequence: 1 } },
    { reason: { code: 'KEY_CONFLICT' } },
    { value: { sequence: 1 } },
  ]);
});
