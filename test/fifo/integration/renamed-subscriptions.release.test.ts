import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const time = manualTime();
const { connectedAnew, connected } = connections({ time });
const minute = 60_000;
const options = { topic: 'orders', consumer: 'crm', retry: { attempts: 1 } };

async function pass(ptk: Toolkit, minutes: number): Promise<void> {
  await ptk.settled();
  for (let left = minutes; left > 0; left -= 1) {
    await time.advance(minute);
    await ptk.settled();
  }
}

/**
 * The kinds of unfinished work that a stopped subscription can leave in the database. Each has the
 * old handler's result, the message's stream if any, and the operator's command if any.
 */
const kinds = {
  'a stored retry': { answer: () => retry({ delayMs: minute }) },
  'a stream that waits for its timer': { answer: () => retry({ delayMs: minute }), stream: 's' },
  'a blocked stream': {
    answer: () => Promise.reject(new Error('down')),
    stream: 's',
    command: (ptk: Toolkit) => ptk.streams.resume('crm', 's'),
  },
  'a requested retry of a dead letter': {
    answer: () => deadLetter('refused', 'no'),
    command: (ptk: Toolkit) => ptk.deadLetters.retry({}),
  },
};
type Kind = { answer(): unknown; stream?: string; command?(ptk: Toolkit): Promise<unknown> };

/**
 * Stops the subscription `crm` while one acked but unfinished message is stored in the database.
 * Returns a new connection.
 */
async function leftBehind({ answer, stream, command }: Kind): Promise<Toolkit> {
  const old = await connectedAnew();
  const subscribed = await old.subscribe('crm', answer as never, options);
  // Simulates a publisher with its own database: the subscriber's database has no sequence counter
  // for this stream.
  const attributes = stream ? { 'ptk-stream': stream, 'ptk-seq': '1', 'ptk-epoch': '1' } : {};
  await old.pubsub.topic('orders').publishMessage({ data: Buffer.from('a'), attributes });
  await old.settled();
  await subscribed.close();
  await command?.(old);
  await old.close();
  return connected();
}

describe.each<[string, Kind]>(Object.entries(kinds))('%s', (_, kind) => {
  test('follows its consumer to a subscription that starts after the deletion', async () => {
    const ptk = await leftBehind(kind);
    const { got, handle } = recorder();
    await ptk.pubsub.subscription('crm').delete();
    await ptk.subscribe('crm-2', handle, options);
    await pass(ptk, 2);
    expect(got).toEqual(['a']);
  });

  test('stays with its subscription until that is deleted, and then follows without a restart', async () => {
    const ptk = await leftBehind(kind);
    const { got, handle } = recorder();
    await ptk.subscribe('crm-2', handle, options);
    await pass(ptk, 3);
    expect(got).toEqual([]);
    await ptk.pubsub.subscription('crm').delete();
    await pass(ptk, 2);
    expect(got).toEqual(['a']);
    expect(await storedIn(ptk, 'retries').records()).toEqual([]);
  });
});

test('a subscription of another topic neither takes the work nor hides it from the successor', async () => {
  const ptk = await leftBehind(kinds['a stored retry']);
  const [other, successor] = [recorder(), recorder()];
  await ptk.pubsub.subscription('crm').delete();
  await ptk.subscribe('crm-refunds', other.handle, { ...options, topic: 'refunds' });
  await pass(ptk, 3);
  await ptk.subscribe('crm-2', successor.handle, options);
  await pass(ptk, 1);
  expect([other.got, successor.got]).toEqual([[], ['a']]);
});

test('a subscription that is created again gets its work back', async () => {
  const ptk = await leftBehind({ answer: () => retry({ delayMs: 2 * minute }) });
  const { got, handle } = recorder();
  await ptk.pubsub.subscription('crm').delete();
  await ptk.subscribe('crm-2', handle, options);
  await (await ptk.subscribe('crm', () => {}, options)).close();
  await pass(ptk, 4);
  expect(got).toEqual([]);
});

test('a receiver takes over in a tick', async () => {
  const ptk = await leftBehind(kinds['a stored retry']);
  const { got, handle } = recorder();
  await ptk.receive('crm-2', handle, options);
  await ptk.pubsub.subscription('crm').delete();
  await time.advance(3 * minute);
  await ptk.tick();
  await expect.poll(() => got).toEqual(['a']);
});
