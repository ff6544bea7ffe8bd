import type { Toolkit } from '../../../../src/connect/api.ts';
import { attribute } from '../../../../src/shared/core/message.ts';
import type { Log } from '../../../../src/shared/core/ports.ts';
import type { TaskBody } from '../../../../src/shared/delay/tasks.ts';
import { connectOn } from '../../toolkit/connect.ts';
import { type Host, hostOf } from '../../toolkit/ports.ts';
import { servicesFor } from './accounts.ts';
import { queueOf, type ServiceName } from './names.ts';
import type { World } from './run.ts';

/** A process of one service, with its connection. */
export type Process = Host & {
  readonly service: ServiceName;
  readonly toolkit: Toolkit;
  /** The keys of the messages that its publishers have committed. */
  readonly committed: string[];
  /** Calls `flush` or `close`, and records what the call has left unfinished. */
  finish(call: 'flush' | 'close'): Promise<void>;
};

export type ProcessParts = {
  readonly name: string;
  readonly service: ServiceName;
  readonly skewMs: number;
  readonly relay: boolean;
  readonly mayBeOld?: boolean;
};

/** Connects with the service's own queue and release, and without a dead-letter topic. */
export function startProcess(
  world: World,
  { name, service, skewMs, relay, mayBeOld }: ProcessParts,
): Process {
  const { plan, seen, broker, queue, tell } = world;
  const { stores, isCompact, subscribers, maxAttempts } = plan.setup;
  const machine = world.startMachine(name, skewMs, mayBeOld);
  seen.machines.push(machine);
  seen.serviceOf.set(name, service);
  tell(() => `${name} begins for ${service}${skewMs ? `, its clock ${skewMs} ms ahead` : ''}`);

  let hasWarned = false;
  const noted = (fields: object, text: string) => {
    hasWarned ||= text.startsWith('closed with unfinished messages');
    tell(
      () =>
        `${name}: ${text}${'stream' in fields && fields.stream ? ` in ${fields.stream}` : ''}${'reason' in fields ? ` (${fields.reason})` : ''}`,
    );
  };
  const log: Log = { debug() {}, info: noted, warn: noted, error: noted };
  const host = hostOf(machine, servicesFor(world, service), log);
  const create = subscribers.some((one) => one.service === service && one.late?.by === 'subscribe');
  const numbering = isCompact ? 'compact' : 'outbox';
  const toolkit = connectOn(
    host,
    {
      store: stores[service],
      queues: [queueOf(service)],
      release: { service },
      relay,
      create,
      numbering,
      limitsOf: () => ({
        dedup: { maxAttempts: stores[service] === 'redis' ? 0 : maxAttempts },
        fifo: { maxAttempts },
      }),
    },
    {},
  );

  const committed: string[] = [];
  const isFinished = (key: string) =>
    broker.log.some(({ outgoing }) => outgoing.attributes[attribute.key] === key) ||
    queue.created.some(
      ({ body }) => (JSON.parse(Buffer.from(body).toString()) as TaskBody).key === key,
    );
  const committedKeys = () => [
    ...committed,
    ...seen.effects.flatMap((effect) =>
      effect.machine === machine && effect.subscriber.transaction ? effect.replyKeys : [],
    ),
  ];

  return {
    ...host,
    service,
    toolkit,
    committed,
    async finish(call) {
      const owed = committedKeys();
      tell(() => `${name}: calls ${call}`);
      await toolkit[call]();
      tell(() => `${name}: ${call} resolves`);
      seen.finishes.push({
        call,
        machine,
        owed,
        unfinished: owed.filter((key) => !isFinished(key)),
        hasWarned: call === 'close' && hasWarned,
      });
    },
  };
}
