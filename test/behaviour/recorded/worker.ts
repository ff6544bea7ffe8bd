import { dedupService } from '../../../functions/dedup.ts';
import { fifoService } from '../../../functions/fifo.ts';
import { configOfOptions, toolkitOf } from '../../../src/connect/toolkit.ts';
import type { SubscribeOptions } from '../../../src/entry/index.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import type { Ports } from '../../../src/runtime/context/ports.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { push } from '../../support/clients/pushes.ts';
import type { TestDatabase } from './databases.ts';

export type Mode = {
  /**
   * How the worker consumes messages. `function` is the deployed `fifo` function if the scenario
   * has a stream, and the `dedup` function otherwise.
   */
  readonly transport: 'pull' | 'push' | 'function';
  readonly handler: 'plain' | 'transaction' | 'batch' | 'batch-transaction';
  readonly hasStream: boolean;
};

export type Settings = {
  readonly options?: SubscribeOptions;
  /**
   * The environment variables that give a deployed function the same settings as `options`. A
   * scenario that has `options` but no variables is skipped for functions.
   */
  readonly variables?: Record<string, string>;
  /** Sets `onPoison` to divert to the topic `lane`. */
  readonly diverts?: boolean;
};

/** How requests reach a worker that does not pull. */
export type Endpoint = {
  /** @returns the HTTP status */
  post(body: unknown, headers: Record<string, string>): Promise<number>;
  sweep(): unknown;
};

const queue = 'projects/shop/locations/here/queues/delays';

export async function connectTo(database: TestDatabase, ports: Ports<unknown>) {
  const config = configOfOptions(
    { projectId: 'shop', queues: [queue], relay: false, ...database.options },
    {},
  );
  const { toolkit, started } = toolkitOf(createRuntime(config, ports), {} as never);
  await started;
  return toolkit;
}

/**
 * Starts the real toolkit code on the subscription `orders`, as an application or a deployed
 * function does.
 */
export async function startWorker(
  mode: Mode,
  { options, variables, diverts }: Settings,
  database: TestDatabase,
  ports: Ports<unknown>,
  handle: () => Promise<undefined>,
): Promise<Endpoint | undefined> {
  const transaction = mode.handler.endsWith('transaction');
  if (mode.transport === 'function') {
    const config = configOf(mode.hasStream ? 'fifo' : 'dedup', {
      GOOGLE_CLOUD_PROJECT: 'shop',
      CONSUMER: 'orders',
      SUBSCRIPTION: 'orders',
      SINK: 'module:./sink.js',
      TASK_QUEUES: queue,
      DEAD_LETTER_TOPIC: 'dead',
      ...(transaction && { DEDUP_MODE: 'inbox' }),
      ...(diverts && { FIFO_ON_POISON: 'divert', FIFO_LANE_TOPIC: 'lane' }),
      ...database.variables,
      ...variables,
    });
    const open = mode.hasStream ? fifoService : dedupService;
    const service = await open(createRuntime(config, ports), { handle });
    return {
      post: async (body, headers) => (await service.push({ body, headers })).status,
      sweep: () => service.commands?.['/sweep']?.(),
    };
  }
  const toolkit = await connectTo(database, ports);
  const divert = { publisher: ports.broker.publisher, topic: 'lane' };
  const all = {
    transaction,
    ...(mode.handler.startsWith('batch') && { batch: { size: 3, waitMs: 100 } }),
    ...(diverts && { fifo: { onPoison: { divert } } }),
    ...options,
  } as SubscribeOptions;
  if (mode.transport === 'pull') return void (await toolkit.subscribe('orders', handle, all));
  const receiver = await toolkit.receive('orders', handle, { ...all, token: 'platform' });
  return { post: (body, headers) => push(receiver, body, headers), sweep: () => toolkit.tick() };
}
