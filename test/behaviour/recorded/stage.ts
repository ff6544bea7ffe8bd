import type { SentMessage, TransactionContext } from '../../../src/entry/index.ts';
import { hash, type OutgoingMessage } from '../../../src/shared/core/message.ts';
import type { Task } from '../../../src/shared/core/ports.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { FakeSubscription } from '../../support/fakes/fake-subscription.ts';
import type { TestDatabase } from './databases.ts';
import { type Action, createProgram } from './program.ts';
import { type CommitFault, recordingStore } from './recording-store.ts';
import { createTimeline, type Process } from './timeline.ts';
import { createTranscript, format } from './transcript.ts';
import { type Mode, type Settings, startWorker } from './worker.ts';

export type Setup = Settings & {
  /** What a handler call does if it includes the message `m1`. `call` counts such calls from 1. */
  readonly onFirstMessage?: (call: number) => unknown;
  /** What happens to the first commit after the first handler call. */
  readonly commit?: 'takes 3 s' | 'takes 11 s' | 'is contended' | 'loses its response';
  readonly hasDeadLetterPolicy?: boolean;
  readonly hasOrderingKey?: boolean;
  /** What each handler call sends in its transaction. */
  readonly sends?: readonly SentMessage[];
  /** What another program that shares the database does before the first worker starts. */
  readonly history?: Action;
};

type Attributes = Record<string, string>;
type Change = { readonly text?: string; readonly attributes?: Attributes };
type Sent = { messageId: string; data: Buffer; attributes: Attributes; publishTime: Date };

export type Stage = Awaited<ReturnType<typeof openStage>>;

const subscription = 'projects/shop/subscriptions/orders';
const backOff = { seconds: 10 };
const deadLetterPolicy = { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 5 };

const keysByHash = new Map(['m1', 'm2', 'm3', 'm4'].map((key) => [hash(key), key]));

/**
 * Replaces the hashes in a label with their keys. Concurrent calls are sorted by label, so this
 * puts the message `m1` in the first batch.
 */
const withKeys = (label: string) => label.replace(/[\w-]{32,}/g, (id) => keysByHash.get(id) ?? id);

const metadataOf = ({ transport }: Mode, { hasDeadLetterPolicy, hasOrderingKey }: Setup) => ({
  topic: 'projects/shop/topics/orders',
  ackDeadlineSeconds: 60,
  enableMessageOrdering: hasOrderingKey,
  retryPolicy: { minimumBackoff: backOff, maximumBackoff: backOff },
  ...(hasDeadLetterPolicy && { deadLetterPolicy }),
  ...(transport !== 'pull' && { pushConfig: { pushEndpoint: 'https://orders.invalid/' } }),
});

const formatPublished = ({ attributes }: OutgoingMessage) =>
  ['name', 'ptk-seq', 'ptk-tombstone', 'ptk-dead-reason', 'ptk-dead-attempts']
    .flatMap((name) => (name in attributes ? `${name}=${attributes[name]}` : []))
    .join(' ');

/**
 * Stands in for Pub/Sub and Cloud Tasks around the workers A, B and so on. The newest worker gets
 * every delivery and task. The startup of worker A is not recorded.
 */
export async function openStage(database: TestDatabase, mode: Mode, setup: Setup) {
  const time = createTimeline();
  const transcript = createTranscript(time);
  const connect = await database.reset(time);
  const kills: (() => Promise<unknown>)[] = [];
  const taskIds = new Set<string>();
  const counts = { ids: 0, messages: 0, calls: 0 };
  const orderingKey = setup.hasOrderingKey ? 'k' : '';
  const faults = {
    'takes 3 s': { before: () => time.pause(3_000) },
    'takes 11 s': { before: () => time.pause(11_000) },
    'is contended': { isContended: true },
    'loses its response': { losesResponse: true },
  };
  let fault: CommitFault | undefined;

  const takeFault = () => {
    const taken = fault;
    fault = undefined;
    return taken;
  };

  async function handle(
    announce: (text: string) => Promise<unknown>,
    input: Sent | Sent[],
    { attempt, send }: TransactionContext,
  ) {
    const names = [input].flat().map(({ attributes }) => attributes.name);
    transcript.count('handler calls');
    await announce(`HANDLER ${names.join(' ')} attempt=${attempt}`);
    for (const message of setup.sends ?? []) await send(message);
    if (!names.includes('m1')) return;
    if (++counts.calls === 1 && setup.commit) fault = faults[setup.commit];
    const result = await setup.onFirstMessage?.(counts.calls);
    return Array.isArray(input) && result
      ? names.map((name) => (name === 'm1' ? result : undefined))
      : result;
  }

  function schedule({ id, scheduledForMs, body }: Task): void {
    if (taskIds.has(id)) return;
    taskIds.add(id);
    time.after(scheduledForMs - time.nowMs(), () => {
      const append = transcript.add(`${newest.name} WAKE-UP`);
      void newest.endpoint
        ?.post(Buffer.from(body).toString(), { 'x-cloudtasks-taskname': id })
        .then((status) => time.atEndOfTurn('', () => append(` -> ${status}`)));
    });
  }

  async function newWorker() {
    const name = String.fromCharCode(65 + kills.length);
    const { clock, request, ownTurn, kill } = time.newProcess();
    const system = { clock, randomId: () => `id-${++counts.ids}`, random: () => 0.5 };
    const countedRequest: Process['request'] = (send) => {
      transcript.count('database requests');
      return request(send);
    };
    const { store, disconnect } = connect(system, countedRequest);
    kills.push(() => {
      kill();
      return disconnect();
    });
    const add = (text: string) => transcript.add(`${name}   ${text}`);
    const pull = Object.assign(new FakeSubscription(time.nowMs), { name: subscription } as object);
    const announce = async (text: string) => {
      await ownTurn(text);
      return transcript.add(`${name} ${text}`);
    };
    const callService = async <T>(text: string, send: () => T) => {
      const append = await announce(text);
      const result = await request(send);
      append('');
      return result;
    };
    const publish = (topic: string, messages: readonly OutgoingMessage[]) =>
      callService(`PUBLISH ${topic} ${messages.map(formatPublished).join(', ')}`, () =>
        messages.map(() => `p${++counts.messages}`),
      );
    const scheduler = {
      schedule: (task: Task) =>
        callService(`TASK ${format(task.scheduledForMs)}`, () => schedule(task)),
    };
    const turns = { ...time, ownTurn: (label: string) => ownTurn(withKeys(label)) };
    const exists = async () => ({});
    const ports = {
      store: async () => recordingStore(store, { ...transcript, add }, turns, takeFault),
      broker: {
        publisher: { publish },
        getTopic: exists,
        subscription: () => ({
          name: subscription,
          getMetadata: async () => [metadataOf(mode, setup)],
        }),
        pull: async () => ({ subscription: pull, system }),
      } as never,
      tasks: { schedulerFor: () => scheduler, getQueue: exists, load: exists } as never,
      system,
      log: silentLog,
    };
    const [endpoint] = await Promise.all([
      startWorker(mode, setup, database, ports, handle.bind(undefined, announce) as never),
      time.advance(1_000),
    ]);
    return { name, pull, endpoint };
  }

  function deliver(message: Sent, attempt: number): void {
    const { name, pull, endpoint } = newest;
    const label = message.attributes.name;
    const settle = (isAck: boolean, status = '') => {
      transcript.count(isAck ? 'acks' : 'nacks');
      const verdict = `${name} ${isAck ? 'ACK' : 'NACK'} ${label} ${status}`.trim();
      // Records an ack or nack at the end of the current event, so that no pending store response
      // can appear before it.
      const add = (text: string) => time.atEndOfTurn(verdict, () => transcript.add(text));
      add(verdict);
      if (isAck) return;
      if (setup.hasDeadLetterPolicy && attempt === deadLetterPolicy.maxDeliveryAttempts)
        add(`the dead-letter policy takes ${label}`);
      else time.after(backOff.seconds * 1_000, () => deliver(message, attempt + 1), verdict);
    };
    transcript.add(`${name} DELIVER ${label}`);
    const counted = setup.hasDeadLetterPolicy && { deliveryAttempt: attempt };
    const pushed = { ...message, orderingKey, data: message.data.toString('base64') };
    if (endpoint)
      void endpoint
        .post(JSON.parse(JSON.stringify({ subscription, message: pushed, ...counted })), {})
        .then((status) => settle(status < 300, String(status)));
    else
      pull.deliver(message.messageId, {
        ...message,
        ...counted,
        orderingKey,
        nack: () => settle(false),
        async ackWithResponse() {
          settle(true);
          return 'SUCCESS';
        },
      });
  }

  /** Delivers the message `mN`, which in a stream has the sequence number N. */
  function send(number: number, { text = 'x', attributes }: Change = {}): void {
    const name = attributes?.name ?? `m${number}`;
    const position = { 'ptk-stream': 's', 'ptk-seq': String(number), 'ptk-epoch': '1' };
    const message = {
      messageId: `p${++counts.messages}`,
      data: Buffer.from(text),
      attributes: { name, 'ptk-key': name, ...(mode.hasStream && position), ...attributes },
      publishTime: new Date(time.nowMs()),
    };
    time.after(0, () => deliver(message, 1));
  }

  const program = createProgram(database, connect, time, metadataOf(mode, setup));
  if (setup.history) await program.run(setup.history);
  let newest = await newWorker();
  transcript.clear();
  return {
    send,
    /** Sends a message, and lets one second pass. */
    async deliver(number: number, change?: Change) {
      send(number, change);
      await time.advance(1_000);
    },
    /**
     * Delivers the message `mN` that an earlier `runProgram` published, and lets one second pass.
     */
    async deliverPublished(number: number) {
      deliver(program.published(`m${number}`), 1);
      await time.advance(1_000);
    },
    async runProgram(title: string, action: Action) {
      transcript.add(`another program ${title}`);
      const messages = (await program.run(action)).map(formatPublished).sort();
      if (messages.length > 0)
        transcript.add(`another program has published ${messages.join(', ')}`);
    },
    advance: time.advance,
    async addWorker() {
      transcript.add('another worker starts');
      newest = await newWorker();
    },
    async killWorkers() {
      transcript.add('the workers die');
      for (const kill of kills) await kill();
    },
    /**
     * Sends the scheduled request that makes a push receiver or a function look for stuck messages.
     * A worker that pulls uses its own timer for that.
     */
    async sweep() {
      if (newest.endpoint) transcript.add(`${newest.name} SWEEP`);
      await Promise.all([newest.endpoint?.sweep(), time.advance(1_000)]);
    },
    recording: transcript.recording,
  };
}
