import { onTestFinished } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { EmulatorOptions } from '../../../src/emulator/server.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { served } from '../../support/clients/pushes.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { post, startFunction } from '../../support/processes/deployables.ts';
import { connections } from '../../support/setups/connected.ts';

type Pushed = {
  readonly deliveryAttempt?: number;
  readonly message: { readonly attributes: Readonly<Record<string, string>> };
};
/** The sink's status for a key, given how often it has been called with that key before. */
export type Answer = (key: string, earlier: number) => number | Promise<number>;
type SubscriptionPlan = {
  readonly beforeSubscription?: (ptk: Toolkit) => Promise<unknown>;
  readonly beforeStart?: (ptk: Toolkit) => Promise<unknown>;
  readonly ackDeadlineSeconds?: number;
  readonly isOrdered?: boolean;
  readonly filter?: string;
  readonly maxDeliveryAttempts?: number;
};

/** An emulator in production mode for the tests of a file, each of which deploys a function. */
export function sinkFunctions(options: Pick<EmulatorOptions, 'time'> = {}) {
  const shared = connections({ production: true, ...options });
  const { connectedAnew, environment, emulator } = shared;

  /** A function's push subscription, queue and HTTP sink, as Terraform deploys them. */
  async function prepared(
    answer: Answer,
    variables: Record<string, string> = {},
    plan: SubscriptionPlan = {},
  ) {
    const { beforeSubscription, ackDeadlineSeconds = 60, isOrdered = false, filter = '' } = plan;
    const calls: Readonly<Record<string, string>>[] = [];
    const deliveryAttempts: unknown[] = [];
    const keys = () => calls.map((attributes) => attributes['ptk-key']);
    const sink = await served(async (request, response) => {
      const { message, deliveryAttempt }: Pushed = JSON.parse(
        Buffer.concat(await request.toArray()).toString(),
      );
      const key = message.attributes['ptk-key'] ?? '';
      const earlier = keys().filter((one) => one === key).length;
      deliveryAttempts.push(deliveryAttempt);
      calls.push(message.attributes);
      response.writeHead(await answer(key, earlier)).end();
    });
    const ptk = await connectedAnew({ create: true });
    const location = `projects/${ptk.projectId}/locations/here`;
    const queue = `${location}/queues/retries`;
    await post(`http://${emulator().tasks.address}/v2/${location}/queues`, { name: queue });
    for (const topic of ['orders', 'dead']) await ptk.pubsub.createTopic(topic);
    await ptk.pubsub.createSubscription('dead', 'dead');
    await beforeSubscription?.(ptk);
    const port = await freePort();
    await ptk.pubsub.createSubscription('orders', 'billing', {
      pushConfig: { pushEndpoint: `http://127.0.0.1:${port}/` },
      ackDeadlineSeconds,
      filter,
      ...(plan.maxDeliveryAttempts && {
        deadLetterPolicy: {
          deadLetterTopic: ptk.pubsub.topic('dead').name,
          maxDeliveryAttempts: plan.maxDeliveryAttempts,
        },
      }),
      enableMessageOrdering: isOrdered,
      retryPolicy: { minimumBackoff: { nanos: 1e8 }, maximumBackoff: { nanos: 2e8 } },
    });
    await plan.beforeStart?.(ptk);
    const settings = {
      ...environment(),
      ...(onPostgres && { STORE: 'postgres' }),
      CONSUMER: 'billing',
      SINK: sink,
      SUBSCRIPTION: 'billing',
      TASK_QUEUES: queue,
      DEAD_LETTER_TOPIC: 'dead',
      ...variables,
    };
    /** Publishes with Google's client, as a service in another language does. */
    const publish = (key: string, attributes = {}, orderingKey = '', data = Buffer.from(key)) =>
      ptk.pubsub
        .topic('orders')
        .publishMessage({ data, orderingKey, attributes: { 'ptk-key': key, ...attributes } });
    const sweep = async () =>
      (await fetch(`http://127.0.0.1:${port}/sweep`, { method: 'POST' })).json();
    return { ptk, port, settings, publish, calls, deliveryAttempts, keys, sweep };
  }

  /** Calls `prepared`, and then starts the built function as a process. */
  async function deployed(name: 'dedup' | 'fifo' | 'route', ...given: Parameters<typeof prepared>) {
    const { port, settings, ...others } = await prepared(...given);
    const startInstance = async (more = {}) => {
      const instance = await startFunction(name, { ...settings, ...more });
      onTestFinished(() => instance.kill());
      return instance;
    };
    const running = await startInstance({ PORT: String(port) });
    const logged = (text: string) =>
      running.log.filter(({ message }) => String(message).startsWith(text));
    return { ...others, settings, running, logged, startInstance };
  }

  return { ...shared, prepared, deployed };
}

/** The attributes of a publisher that numbers its own messages. */
export const numbered = (stream: string, sequence: number) => ({
  'ptk-stream': stream,
  'ptk-seq': String(sequence),
  'ptk-epoch': '1',
});
