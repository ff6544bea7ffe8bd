import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { topic, type World } from './world.ts';

/** Measures the work. A job with several measurements names its steps. */
type Measure = (work: () => Promise<unknown>, step?: string) => Promise<void>;
type Job = {
  readonly sizes: readonly number[];
  readonly firestoreSizes?: readonly number[];
  run(world: World, count: number, measure: Measure): Promise<void>;
};

/** The kinds of message, by the end of a job's name. */
const kinds = {
  '': () => ({}),
  OneStream: () => ({ stream: 's' }),
  ManyStreams: (id: number) => ({ stream: `s${id}` }),
  Delayed: () => ({ delayMs: 3_600_000 }),
};
type Kind = (id: number) => { readonly stream?: string; readonly delayMs?: number };

const messagesOf = (count: number, kind: Kind = kinds['']) =>
  Array.from({ length: count }, (_, id) => ({ key: `k${id}`, json: { id }, ...kind(id) }));
type Messages = ReturnType<typeof messagesOf>;

async function oneByOne<Item>(items: readonly Item[], step: (item: Item) => Promise<unknown>) {
  for (const item of items) await step(item);
}

const inLists = (messages: Messages): Messages[] => [
  ...Map.groupBy(messages, (_, index) => Math.floor(index / 200)).values(),
];

/** `all` resolves once `add` has seen this many different messages. */
function tally(count: number) {
  const seen = new Set<string>();
  const { promise: all, resolve } = Promise.withResolvers<void>();
  const add = ({ data }: { readonly data: Uint8Array }): void => {
    if (seen.add(Buffer.from(data).toString()).size === count) resolve();
  };
  return { all, add };
}

/** Subscribes with Google's client. @returns a function that receives this many messages */
async function receiver({ google }: World, count: number) {
  const [subscription] = await google.topic(topic).createSubscription('plain');
  return async () => {
    const { all, add } = tally(count);
    subscription.on('message', (message) => {
      message.ack();
      add(message);
    });
    await all;
    subscription
      .on('error', () => {})
      .close()
      .catch(() => {});
  };
}

/** A job for each kind of message. */
const publishing = (
  name: string,
  sizes: Omit<Job, 'run'>,
  publish: (world: World, messages: Messages) => Promise<unknown>,
) =>
  Object.entries(kinds).map(([ending, kind]): [string, Job] => [
    name + ending,
    {
      ...sizes,
      run(world, count, measure) {
        const messages = messagesOf(count, kind);
        return measure(() => publish(world, messages));
      },
    },
  ]);

const ofTransactions = { sizes: [100, 1_000], firestoreSizes: [20, 200] };

/** `fill` stores messages while no relay runs. A new connection then publishes them. */
const backlog = (fill: (world: World, count: number) => Promise<void>): Job => ({
  sizes: [2_000, 20_000],
  async run(world, count, measure) {
    const receive = await receiver(world, count);
    await world.ptk.close();
    await fill(world, count);
    await measure(() => Promise.all([world.connect(), receive()]));
  },
});

const outboxOf = (kind: Kind) =>
  backlog(async ({ connect, inTransaction }, count) => {
    // It stays open, because `close` would publish its entries.
    const writer = await connect({ relay: false });
    await oneByOne(inLists(messagesOf(count, kind)), (list) =>
      inTransaction(writer, (transaction) => writer.publish(topic, list, { transaction })),
    );
    // Other relays leave a new entry to its writer at first.
    await sleep(12_000);
  });

const starting = (args: (world: World) => string[]): Job => ({
  sizes: [3],
  run: (world, count, measure) =>
    measure(() =>
      oneByOne(messagesOf(count), () =>
        promisify(execFile)(process.execPath, args(world), {
          cwd: world.folder,
          env: { ...process.env, DATABASE_URL: world.url },
        }),
      ),
    ),
});
const importing = (...names: string[]) =>
  starting(() => ['--input-type=module', '-e', names.map((name) => `import '${name}';`).join('')]);
const cli = 'dist/src/cli/main.js';

export const jobs: Readonly<Record<string, Job>> = {
  googleEach: {
    sizes: [500],
    run({ google }, count, measure) {
      const unbatched = google.topic(topic, { batching: { maxMessages: 1 } });
      return measure(() =>
        oneByOne(messagesOf(count), ({ json }) => unbatched.publishMessage({ json })),
      );
    },
  },
  googleList: {
    sizes: [10_000],
    run({ google }, count, measure) {
      const batched = google.topic(topic);
      return measure(() =>
        Promise.all(messagesOf(count).map(({ json }) => batched.publishMessage({ json }))),
      );
    },
  },
  googleReceive: {
    sizes: [10_000],
    async run(world, count, measure) {
      const receive = await receiver(world, count);
      await world.ptk.publish(topic, messagesOf(count));
      await measure(receive);
    },
  },
  insertEach: {
    sizes: [500],
    firestoreSizes: [],
    async run({ pool }, count, measure) {
      await pool?.query('CREATE TABLE items (key text PRIMARY KEY, body json)');
      await measure(() =>
        oneByOne(messagesOf(count), async ({ key, json }) =>
          pool?.query('INSERT INTO items VALUES ($1, $2)', [key, json]),
        ),
      );
    },
  },
  ...Object.fromEntries([
    ...publishing('each', { sizes: [100, 500] }, ({ ptk }, messages) =>
      oneByOne(messages, (message) => ptk.publish(topic, message)),
    ),
    ...publishing('atOnce', { sizes: [500, 4_000] }, ({ ptk }, messages) =>
      Promise.all(messages.map((message) => ptk.publish(topic, message))),
    ),
    ...publishing('list', { sizes: [1_000, 10_000] }, ({ ptk }, messages) =>
      ptk.publish(topic, messages),
    ),
    ...publishing('transactionList', ofTransactions, ({ ptk }, messages) =>
      ptk.transaction((transaction) => ptk.publish(topic, messages, { transaction })),
    ),
    ...publishing('transactionEach', ofTransactions, ({ ptk }, messages) =>
      ptk.transaction((transaction) =>
        oneByOne(messages, (message) => ptk.publish(topic, message, { transaction })),
      ),
    ),
  ]),
  relay: outboxOf(kinds['']),
  relayOneStream: outboxOf(kinds.OneStream),
  relayManyStreams: outboxOf(kinds.ManyStreams),
  release: backlog(async ({ connect }, count) => {
    const delayMs = 3_000;
    const writer = await connect({ relay: false });
    await oneByOne(inLists(messagesOf(count, () => ({ delayMs }))), (list) =>
      writer.publish(topic, list),
    );
    await writer.close();
    await sleep(delayMs);
  }),
  deadLetters: {
    sizes: [1_000, 10_000],
    async run({ ptk, deadLetter }, count, measure) {
      const [refused, retried] = [tally(count), tally(count)];
      let isFixed = false;
      const worker = await ptk.subscribe(
        'worker',
        (message) => {
          (isFixed ? retried : refused).add(message);
          return isFixed ? undefined : deadLetter('refused');
        },
        { topic },
      );
      worker.pause();
      await ptk.publish(topic, messagesOf(count));
      await measure(async () => {
        worker.resume();
        await refused.all;
        while ((await ptk.deadLetters.count()) < count) await sleep(100);
      }, 'store');
      await measure(() => Array.fromAsync(ptk.deadLetters.list(), ({ id }) => id), 'list');
      isFixed = true;
      await measure(() => Promise.all([ptk.deadLetters.retry({}), retried.all]), 'retry');
    },
  },
  replay: {
    sizes: [1_000, 10_000],
    async run({ ptk, google }, count, measure) {
      await google.topic(topic).createSubscription('worker', { retainAckedMessages: true });
      const from = Date.now();
      await ptk.publish(topic, messagesOf(count));
      let handled = tally(count);
      const subscribe = () => ptk.subscribe('worker', (message) => handled.add(message));
      await measure(() => Promise.all([subscribe(), handled.all]), 'first');
      // The last results and acks are still under way.
      await sleep(1_500);
      handled = tally(count);
      const replay = () => ptk.subscriptions.replay('worker', { from });
      await measure(() => Promise.all([replay(), handled.all]), 'again');
    },
  },
  startNode: starting(() => ['-e', '0']),
  startGoogle: importing('@google-cloud/pubsub', 'pg'),
  startImport: importing('pubsub-toolkit'),
  startPostgres: importing('pubsub-toolkit', 'pubsub-toolkit/postgres'),
  startVersion: starting(() => [cli, '--version']),
  startHelp: starting(() => [cli, '--help']),
  startStatus: starting(({ projectId }) => [cli, 'status', '--project', projectId]),
};
