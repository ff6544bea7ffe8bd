import { join } from 'node:path';
import { pushBody } from '../../../test/support/processes/deployables.ts';
import { queues } from '../emulator/project.ts';
import {
  type Call,
  type Environment,
  inFramework,
  pushOf,
  type ServerPlan,
} from '../start/processes.ts';
import { subscription } from '../start/services.ts';

/**
 * A deployable on a store. `lane` begins a series of new messages, which are sent one after the
 * other.
 */
export type Side = ServerPlan & { lane(): () => Call };

const data = 'x'.repeat(100);
let ids = 0;

const pushed = (attributes: Environment = {}): Call =>
  pushOf(pushBody({ 'ptk-key': `key-${++ids}`, ...attributes }, data, String(ids)));
const keyed = () => () => pushed();
const delayed = () => () => {
  const { body } = pushed({ 'ptk-deliver-at': new Date(Date.now() + 3_600_000).toISOString() });
  return pushOf({ ...body, subscription });
};

/** Creates the calls for the messages of one new stream. */
export function numbered(): () => Call {
  const stream = `stream-${++ids}`;
  let seq = 0;
  return () => pushed({ 'ptk-stream': stream, 'ptk-epoch': '1', 'ptk-seq': String(++seq) });
}

/** Tasks that are due and have no entry in a ledger, as Cloud Tasks dispatches them. */
const due = () => (): Call => {
  const [key, dueAtMs] = [`key-${++ids}`, Date.now() - 1];
  const message = { data: btoa(data), attributes: { 'ptk-key': key } };
  return {
    path: '/tasks/release',
    headers: {
      'x-appengine-queuename': queues[0]?.split('/').at(-1) ?? '',
      'x-appengine-taskname': key,
    },
    body: {
      v: 1,
      source: 'bench',
      key,
      instruction: 'after 1',
      hop: 1,
      dueAtMs,
      scheduledForMs: dueAtMs,
      message,
    },
    status: 200,
  };
};

/**
 * @param built the folder of the deployables
 * @param services where the emulator and Redis are
 */
export function sidesOf(built: string, services: Environment): Readonly<Record<string, Side>> {
  const common = {
    ...services,
    LOG_LEVEL: 'info',
    CONSUMER: 'bench',
    SINK: `module:${join(import.meta.dirname, 'sink.mjs')}`,
    DEAD_LETTER_TOPIC: 'final',
    FINAL_TOPIC: 'final',
    TASK_QUEUES: queues.join(','),
  };
  const functionOf = (target: string, lane: Side['lane']) => (env: Environment) => ({
    ...inFramework(target, join(built, 'functions'), { ...common, ...env }),
    lane,
  });
  const [dedup, fifo, delay] = [
    functionOf('dedup', keyed),
    functionOf('fifo', numbered),
    functionOf('delay', delayed),
  ];
  const release = (env: Environment) => ({
    args: [join(built, 'appengine/app.mjs')],
    env: { ...common, ...env },
    lane: due,
  });
  const onEachStore = (name: string, side: (env: Environment) => Side) => ({
    [`${name}Redis`]: side({ STORE: 'redis' }),
    [`${name}Firestore`]: side({ STORE: 'firestore' }),
    [`${name}TwoTier`]: side({ STORE: 'two-tier' }),
  });
  return {
    bare: { ...inFramework('bare', join(import.meta.dirname, 'bare.mjs'), {}), lane: keyed },
    ...onEachStore('dedup', dedup),
    dedupInbox: dedup({ DEDUP_MODE: 'inbox' }),
    dedupRedisToTopic: dedup({ STORE: 'redis', SINK: 'topic:final' }),
    dedupFirestoreToTopic: dedup({ SINK: 'topic:final' }),
    ...onEachStore('fifo', fifo),
    fifoInbox: fifo({ DEDUP_MODE: 'inbox' }),
    delay: delay({}),
    ...onEachStore('release', release),
  };
}
