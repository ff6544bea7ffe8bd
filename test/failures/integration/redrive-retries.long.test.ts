import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { lockDeadLetter } from '../../../src/operator/dead-letters/changes.ts';
import { importDeadLetters } from '../../../src/operator/dead-letters/import.ts';
import type { RedriveRequest } from '../../../src/operator/dead-letters/run-redrive.ts';
import { operatorOf } from '../../../src/operator/operator.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { decideDatabase } from '../../../src/runtime/config/decide-database.ts';
import {
  deadLetterPartsOf,
  letterStorePartsOf,
} from '../../../src/runtime/context/dead-letters.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import type { DeadLetterSubscription } from '../../../src/shared/failures/redrive/subscription.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { policyAttributes } from '../../support/data/given-up-messages.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { memoryLetters } from '../support/memory-dead-letters.ts';
import { acceptNew } from '../support/redrive-command.ts';

const { connectedAnew, environment, emulator, backlog } = connections();

/**
 * The consumer `billing` of `orders`, which refuses the texts in `refused`, and the subscription
 * `mail`, which nobody reads. The dead-letter subscription is in memory.
 */
async function shop(delivery: 'subscribe' | 'receive' = 'subscribe') {
  const ptk = await connectedAnew(delivery === 'receive' ? { cpu: 'requests' } : {});
  const project = `projects/${ptk.projectId}`;
  const [handled, refused] = [[] as string[], new Set<string>()];
  const billing = await (ptk[delivery] as typeof ptk.subscribe)(
    'billing',
    (message) =>
      refused.has(message.text()) ? deadLetter('refused') : void handled.push(message.text()),
    { topic: 'orders' },
  );
  await ptk.pubsub.createSubscription('orders', 'mail');
  const postgres = decideDatabase(environment());
  const runtime = openRuntime(configOf('redrive', environment(), { postgres }), { log: silentLog });
  onTestFinished(() => runtime.close());
  await expect.poll(async () => (await runtime.registry()).subscriptions).toHaveLength(1);
  const letters = { ...memoryLetters(), topicOf: async () => `${project}/topics/orders` };
  const idle = async () => {
    await expect.poll(() => ptk.deadLetters.count({ state: 'retrying' })).toBe(0);
    await ptk.settled();
  };
  /** Moves the copies on the dead-letter topic to `letters`, the last one first. */
  const collect = async (count: number) => {
    const copies = () => emulator().pubsub.messages(`${project}/subscriptions/dead-letters`);
    await expect.poll(() => ptk.deadLetters.count()).toBe(count);
    await expect.poll(copies).toHaveLength(count);
    await idle();
    await letters.topic.publish(
      '',
      copies()
        .map(({ message }) => message)
        .toReversed(),
    );
  };
  /** Makes dead letters of the texts, and then lets the handler accept them. */
  const fail = async (texts: readonly string[], order: object = {}) => {
    for (const text of texts) {
      refused.add(text);
      await ptk.publish('orders', { key: text, text, ...order });
    }
    await collect(texts.length);
    refused.clear();
  };
  /** As Pub/Sub's dead-letter policy does, the last one first. */
  const forward = (texts: readonly string[], more: object = {}) =>
    letters.topic.publish(
      '',
      texts
        .map((text, index) => ({
          data: Buffer.from(text),
          attributes: {
            ...policyAttributes,
            CloudPubSubDeadLetterSourceSubscription: 'billing',
            CloudPubSubDeadLetterSourceSubscriptionProject: ptk.projectId,
            CloudPubSubDeadLetterSourceTopicPublishTime: new Date(index + 1).toISOString(),
          },
          ...more,
        }))
        .toReversed(),
    );
  const redrive = async (more: Partial<RedriveRequest> = {}) => {
    const told: string[] = [];
    const counts = await operatorOf(runtime).deadLetterTopics.redrive({
      deadLetters: letters,
      deadLetterTopic: `${project}/topics/dead-letters`,
      as: 'accept-new',
      consumer: '',
      keyOf: undefined,
      dryRun: false,
      messageIds: new Set(),
      limit: Number.POSITIVE_INFINITY,
      report: (_, outcome) => void told.push(outcome),
      ...more,
    });
    await idle();
    return { ...counts, told };
  };
  return { ptk, billing, runtime, handled, refused, letters, idle, fail, forward, redrive };
}

type Shop = Awaited<ReturnType<typeof shop>>;
const texts = ['a', 'b', 'c'];
const retried = 'accepted, as a retry in billing';

const ordered: [string, (shop: Shop) => Promise<unknown>][] = [
  ['of a stream', ({ fail }) => fail(texts, { stream: 's' })],
  ['of an ordering key', ({ fail }) => fail(texts, { orderingKey: 'o' })],
  [
    "of an ordering key from Pub/Sub's policy",
    ({ forward }) => forward(texts, { orderingKey: 'o' }),
  ],
];

test.each<[string, (shop: Shop) => Promise<unknown>]>([
  ['that are stored', ({ fail }) => fail(texts)],
  ["from Pub/Sub's policy", ({ forward }) => forward(texts)],
  ...ordered,
])('a second subscription does not get redriven dead letters %s again', async (_, prepare) => {
  const all = await shop();
  await prepare(all);
  const before = backlog('mail');
  const result = await all.redrive();
  expect([backlog('mail'), all.handled.toSorted()]).toEqual([before, texts]);
  expect(result).toEqual({ accepted: 3, kept: 0, left: 0, told: texts.map(() => retried) });
  expect([all.letters.kept(), await all.ptk.deadLetters.count()]).toEqual([[], 0]);
});

test('a dry run names the subscription of the retry, and imports nothing', async () => {
  const { ptk, letters, forward, redrive } = await shop();
  await forward(['a']);
  expect((await redrive({ dryRun: true })).told).toEqual([`would be ${retried}`]);
  expect([letters.kept().length, await ptk.deadLetters.count()]).toEqual([1, 0]);
});

test('a redrive to a named topic publishes', async () => {
  const { handled, fail, redrive } = await shop();
  await fail(['a']);
  expect((await redrive({ topic: 'orders' })).told).toEqual(['accepted']);
  expect([handled, backlog('mail')]).toEqual([['a'], 2]);
});

test('a redrive publishes for a push service without ticks, which would never run a retry', async () => {
  const { handled, fail, redrive } = await shop('receive');
  await fail(['a']);
  expect([(await redrive()).told, handled]).toEqual([['accepted'], ['a']]);
});

test('a retry publishes an imported dead letter for a push service without ticks', async () => {
  const { ptk, runtime, letters, handled, forward } = await shop('receive');
  await forward(['a']);
  await importDeadLetters(await deadLetterPartsOf(runtime), {
    deadLetters: letters,
    topic: `projects/${ptk.projectId}/topics/dead-letters`,
    isDeadLetterTopic: true,
    consumerOf: () => 'billing',
    keepMs: runtime.config.deadLetters.keepMs,
    marks: (await runtime.store()).relayLeases,
  });
  await ptk.deadLetters.retry({});
  await expect.poll(() => handled).toEqual(['a']);
});

test('a redrive leaves the retry to a push service that has had a tick', async () => {
  const { ptk, fail, redrive } = await shop('receive');
  await fail(['a']);
  await ptk.tick();
  const told = async () => (await redrive({ dryRun: true })).told;
  await expect.poll(told).toEqual([`would be ${retried}`]);
});

test('a redrive leaves the dead letter of a deleted subscription, and asks for a topic', async () => {
  const { ptk, billing, letters, fail, redrive } = await shop();
  await fail(['a']);
  await billing.close();
  await ptk.pubsub.subscription('billing').delete();
  const deadLetters = { ...letters, topicOf: () => Promise.reject(new Error('not found')) };
  expect((await redrive({ deadLetters })).told).toEqual([expect.stringContaining('--topic')]);
});

test.each(ordered)(
  'a redrive that dies with dead letters %s in hand is finished in order by the next',
  async (_, prepare) => {
    const all = await shop();
    await prepare(all);
    const { letters } = all;
    // It holds `a` and `b`. The second one finds only `c` on the subscription, and dies at its ack.
    const [last] = await letters.pull(1);
    const killed = (): never => {
      throw new Error('killed');
    };
    const holding: DeadLetterSubscription = { ...letters, release: async () => {} };
    await expect(all.redrive({ deadLetters: holding, report: killed })).rejects.toThrow('killed');
    await letters.release(last ? [last] : []);
    await expect(all.redrive({ deadLetters: { ...holding, ack: killed } })).rejects.toThrow(
      'killed',
    );
    await all.idle();
    await letters.release(letters.kept());
    await all.redrive();
    expect([all.handled, letters.kept()]).toEqual([texts, []]);
  },
);

test.each(ordered)(
  'two redrives at once run dead letters %s once and in order',
  async (_, prepare) => {
    const all = await shop();
    await prepare(all);
    const { letters } = all;
    // Each pulls one at a time, and finds the subscription empty only when the other one does too.
    const bothWait = Promise.withResolvers<void>();
    let waiting = 0;
    const pull = async () => {
      const pulled = await letters.pull(1);
      if (pulled.length > 0) return pulled;
      if (++waiting === 2) bothWait.resolve();
      return bothWait.promise.then(() => []);
    };
    const deadLetters = { ...letters, pull };
    const [one, other] = await Promise.all([
      all.redrive({ deadLetters }),
      all.redrive({ deadLetters }),
    ]);
    expect([all.handled, one.accepted + other.accepted]).toEqual([texts, 3]);
    expect(letters.kept()).toEqual([]);
  },
);

test.each([{}, { topic: 'orders' }])(
  'a redrive with %j does not overtake a dead letter that another command holds',
  async (more) => {
    const { runtime, handled, fail, redrive } = await shop();
    await fail(texts, { stream: 's' });
    const parts = await letterStorePartsOf(runtime);
    const [first] = await parts.store.page({ state: 'dead', key: 'a' }, 1);
    const unlock = first && (await lockDeadLetter(parts, first));
    expect(await redrive(more)).toMatchObject({ accepted: 0, left: 3 });
    await unlock?.(false);
    await redrive(more);
    expect(handled).toEqual(texts);
  },
);

test('a retry does not overtake a dead letter that another command holds', async () => {
  const { ptk, runtime, handled, idle, fail } = await shop();
  await fail(texts, { stream: 's' });
  const parts = await letterStorePartsOf(runtime);
  const [first] = await parts.store.page({ state: 'dead', key: 'a' }, 1);
  const unlock = first && (await lockDeadLetter(parts, first));
  expect(await ptk.deadLetters.retry({})).toBe(0);
  await unlock?.(false);
  await ptk.deadLetters.retry({});
  await idle();
  expect(handled).toEqual(texts);
});

test('a dead letter whose retry has failed is found by the next redrive', async () => {
  const { handled, refused, forward, redrive } = await shop();
  refused.add('a');
  await forward(['a']);
  await redrive();
  refused.clear();
  expect([(await redrive()).told, handled]).toEqual([[retried], ['a']]);
});

test.each([{}, { topic: 'orders' }])(
  'a redrive with %j accepts a conflict, even if the copy has another reason',
  async (more) => {
    const { ptk, handled, idle, fail, redrive } = await shop();
    await fail(['a']);
    await ptk.pubsub
      .topic('orders')
      .publishMessage({ data: Buffer.from('b'), attributes: { 'ptk-key': 'a' } });
    await expect.poll(() => handled).toEqual(['b']);
    await ptk.deadLetters.retry({ consumer: 'billing' });
    await idle();
    expect(await ptk.deadLetters.count({ reason: 'conflict' })).toBe(1);
    await redrive(more);
    await expect.poll(() => handled).toEqual(['b', 'a']);
  },
);

test('status lists a republished conflict that fails under a key with which it can run now', async () => {
  const ptk = await connectedAnew();
  const handled: string[] = [];
  let isDown = false;
  const handle = (message: { text(): string }) => {
    if (isDown) throw new Error('down');
    handled.push(message.text());
  };
  const retry = { minMs: 600_000, maxMs: 600_000 };
  await ptk.subscribe('billing', handle, { topic: 'orders', retry });
  for (const text of ['first', 'second']) {
    await ptk.publish('orders', { key: 'k', text });
    await ptk.settled();
  }
  isDown = true;
  await acceptNew(environment(), 'dead-letters', '--limit', '1', '--topic', 'orders');
  await expect.poll(() => storedIn(ptk, 'retries').records()).toHaveLength(1);
  isDown = false;
  const lines: string[] = [];
  await runCli(['status'], environment(), (line) => void lines.push(line));
  const [, key = 'k'] = /--retry --consumer billing '(.+)'/.exec(lines.join('\n')) ?? [];
  expect(await ptk.retryNow('billing', key)).toMatchObject({ outcome: 'requested' });
  await expect.poll(() => handled).toEqual(['first', 'second']);
});
