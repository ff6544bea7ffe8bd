import { openDeployable } from '../../../functions/deployable.ts';
import { assembleRoute } from '../../../functions/route.ts';
import { loadSink } from '../../../functions/sink.ts';
import type { ConnectOptions } from '../../../src/entry/index.ts';
import { push, served } from '../../support/clients/pushes.ts';
import { resolvedMark } from './gate.ts';
import type { Stage } from './stage.ts';
import { stopLongTimers } from './timers.ts';

export interface Consuming {
  readonly transport?: 'receive' | 'route';
  readonly isOrdered?: boolean;
  readonly numbering?: ConnectOptions['numbering'];
  readonly transaction?: boolean;
  readonly batchSize?: number;
  /**
   * If set, round trips are counted from one handler call to the next, in the middle of a backlog.
   */
  readonly hasBacklog?: boolean;
  readonly poolSize?: number;
}

interface Message {
  readonly attributes: Readonly<Record<string, string>>;
}

/**
 * Delivers messages together.
 * @returns the round trips that were recorded until all of them were acked
 */
type Deliver = (messages: readonly Message[]) => Promise<string[]>;

const handlerMark = '(handler)';
/**
 * The first deliveries also open connections and create the record of the stream's position, so
 * they are not representative.
 */
const deliveries = 3;
const backlogSize = 6;

/**
 * Returns messages as a real publisher sends them. That publisher is closed afterwards, so it adds
 * no round trips.
 */
async function published(stage: Stage, { isOrdered, numbering }: Consuming, count: number) {
  const ptk = await stage.connect(numbering && { numbering });
  const [topic] = await ptk.pubsub.createTopic('source');
  const [{ name }] = await topic.createSubscription('source');
  const messageOf = (_: unknown, index: number) => ({
    key: `k${index}`,
    json: {},
    ...(isOrdered && { stream: 's' }),
  });
  await ptk.publish('source', Array.from({ length: count }, messageOf));
  await ptk.close();
  const indexOf = ({ attributes }: Message) => Number(attributes['ptk-key']?.slice(1));
  return stage.emulator.pubsub
    .messages(name)
    .map(({ message }): Message => ({ attributes: { ...message.attributes } }))
    .sort((a, b) => indexOf(a) - indexOf(b));
}

async function subscribe(stage: Stage, path: Consuming): Promise<Deliver> {
  const { gate, emulator, projectId } = stage;
  const ptk = await stage.connect({}, path.poolSize);
  const handle = async (_: unknown, context: object) => {
    gate.mark(handlerMark);
    if (path.transaction) await stage.write(ptk, Object(context).transaction);
  };
  const topic = 'orders';
  if (path.batchSize) {
    const batch = { size: path.batchSize, waitMs: 1_000 };
    await ptk.subscribe('billing', handle, { topic, transaction: true, batch });
  } else if (path.transaction) await ptk.subscribe('billing', handle, { topic, transaction: true });
  else await ptk.subscribe('billing', handle, { topic });
  const subscription = `projects/${projectId}/subscriptions/billing`;
  return (messages) => {
    // One request, so that the subscriber receives all messages at once.
    const batching = { maxMessages: messages.length, maxMilliseconds: 60_000 };
    const orders = ptk.pubsub.topic(topic, { batching });
    const send = ({ attributes }: Message) => orders.publishMessage({ json: {}, attributes });
    return gate.record(
      () => Promise.all(messages.map(send)),
      () => emulator.pubsub.messages(subscription).length === 0,
    );
  };
}

function pushing({ gate, projectId }: Stage, send: (body: object) => Promise<number>): Deliver {
  const subscription = `projects/${projectId}/subscriptions/billing`;
  const pushOne = async ({ attributes }: Message) => {
    const message = { attributes, data: btoa('{}'), messageId: attributes['ptk-key'] };
    const status = await send({ message, subscription });
    if (status >= 300) throw new Error(`the push was answered with ${status}`);
    gate.mark(resolvedMark);
  };
  return (messages) => gate.record(() => Promise.all(messages.map(pushOne)));
}

/** Nothing is published to the subscription, so its endpoint is never called. */
async function createPushSubscription(stage: Stage, pushEndpoint: string) {
  const ptk = await stage.connect();
  const [topic] = await ptk.pubsub.createTopic('orders');
  await topic.createSubscription('billing', {
    pushConfig: { pushEndpoint },
    ackDeadlineSeconds: 60,
    retryPolicy: { minimumBackoff: { seconds: 1 } },
  });
  await ptk.close();
}

async function receive(stage: Stage): Promise<Deliver> {
  await createPushSubscription(stage, await served((_, response) => response.end()));
  const ptk = await stage.connect();
  const handle = async () => stage.gate.mark(handlerMark);
  const receiver = await ptk.receive('billing', handle, { token: 'platform' });
  return pushing(stage, (body) => push(receiver, body));
}

/** The route function with an HTTP sink, without the Functions Framework. */
async function route(stage: Stage): Promise<Deliver> {
  const sink = await served((request, response) => {
    stage.gate.mark(handlerMark);
    request.resume().on('end', () => response.writeHead(204).end());
  });
  await createPushSubscription(stage, sink);
  const runtime = await openDeployable('route', {
    ...stage.environment,
    LOG_LEVEL: 'warn',
    SINK: sink,
    SINK_TIMEOUT_MS: '20000',
    CONSUMER: 'billing',
    SUBSCRIPTION: 'billing',
  });
  stage.onClose(() => runtime.close());
  const service = await assembleRoute(runtime, await loadSink(runtime, import.meta.dirname));
  const headers = { 'content-type': 'application/json' };
  return pushing(stage, async (body) => {
    const rawBody = Buffer.from(JSON.stringify(body));
    return (await service.push({ headers, body, rawBody })).status;
  });
}

/**
 * Records the database round trips for one message, or one batch, in a consumer that has already
 * handled others.
 */
export const consuming = (path: Consuming) => async (stage: Stage) => {
  stopLongTimers(stage.gate);
  const size = path.hasBacklog ? backlogSize : (path.batchSize ?? 1);
  const messages = await published(stage, path, deliveries * size);
  const deliver = await { subscribe, receive, route }[path.transport ?? ('subscribe' as const)](
    stage,
    path,
  );
  let lines: string[] = [];
  while (messages.length > 0) lines = await deliver(messages.splice(0, size));
  if (!path.hasBacklog) return lines;
  const calls = lines.flatMap((line, index) => (line === handlerMark ? [index] : []));
  if (calls.length !== size) throw new Error(`${size} messages had ${calls.length} handler calls`);
  return lines.slice(calls[2], calls[3]);
};
