import { basename } from 'node:path';
import { envelopeOf } from '../../../../src/shared/backends/transports/push.ts';
import type { Message } from '../../../../src/shared/core/message.ts';
import type { Releaser } from '../../fakes/cloud-tasks.ts';
import type { Receiver } from '../../fakes/pubsub.ts';
import { acks } from '../../toolkit/functions.ts';
import { minute } from '../basic/plan.ts';
import { subscriptionPath, topicPath } from '../teams/names.ts';
import type { Program } from './instance.ts';
import type { Front } from './load-balancer.ts';
import type { Purpose } from './outcome.ts';
import type { World } from './run.ts';

// Pub/Sub, Cloud Tasks and Cloud Scheduler as callers of the service. A `Request` goes straight to
// a handler; nothing is sent.

export const endpointOf = (subscription: string): string => `https://shop.invalid/${subscription}`;

export const post = (path: string, body: string, headers: object = {}) =>
  new Request(endpointOf(path), {
    method: 'POST',
    body,
    headers: { 'content-type': 'application/json', ...headers },
  });

/** The front end answers 503 if the instance gives no response. */
const statusOf = (
  front: Front,
  purpose: Purpose,
  call: (program: Program) => Promise<{ readonly status: number }> | undefined,
) =>
  front.request(purpose, async (program) => (await call(program))?.status ?? 404).catch(() => 503);

export function pushTo({ plan }: World, front: Front, subscription: string): Receiver {
  const push = (message: Message) =>
    statusOf(front, { kind: 'push', subscription }, ({ receivers }) => {
      const receiver = receivers.get(subscription);
      if (plan.setup.form === 'fetch')
        return receiver?.fetch(post(subscription, JSON.stringify(envelopeOf(message))));
      return receiver
        ?.event({ id: message.messageId, specversion: '1.0', data: envelopeOf(message) })
        .then(() => ({ status: 204 }));
    });
  return { machine: front.machine, receive: answeringByStatus(push) };
}

const answeringByStatus =
  (push: (message: Message) => Promise<number>): Receiver['receive'] =>
  (message, answer) =>
    void push(message).then((status) => answer(acks.has(status) ? 'ack' : 'nack', String(status)));

/** A push receiver that is called without a front end. */
export interface DirectReceiver {
  /** Posts to the receiver. @returns the status */
  request(body: string, headers?: object): Promise<number>;
  readonly receive: Receiver['receive'];
}

/** @param started resolves to `undefined` if the process has no receiver */
export function directReceiver(
  subscription: string,
  started: Promise<{ fetch(request: Request): Promise<Response> } | undefined>,
): DirectReceiver {
  const request: DirectReceiver['request'] = async (body, headers) =>
    (await (await started)?.fetch(post(subscription, body, headers)))?.status ?? 503;
  const push = (message: Message) => request(JSON.stringify(envelopeOf(message)));
  return { request, receive: answeringByStatus(push) };
}

/** The subscription of a scenario that has a single one, on the topic `orders`. */
export const soleSubscription = (
  name: string,
  { delivery, maxDeliveryAttempts }: { delivery: string; maxDeliveryAttempts?: number | undefined },
  items: readonly { readonly orderingKey?: string | undefined }[],
) => ({
  name: subscriptionPath(name),
  topic: topicPath('orders'),
  isPush: delivery === 'push',
  pushEndpoint: endpointOf(name),
  maxDeliveryAttempts,
  hidesAttempts: maxDeliveryAttempts === undefined,
  isOrdered: items.some(({ orderingKey }) => orderingKey),
});

/** @param url the URL of a wake-up task; tasks without a URL call the release service */
export const taskTo = ({ tell }: World, front: Front, url: string | undefined): Releaser => ({
  machine: front.machine,
  async answer({ headers, body }) {
    const subscription = url === undefined ? undefined : basename(url);
    const purpose: Purpose =
      subscription === undefined ? { kind: 'release' } : { kind: 'wake-up', subscription };
    const status = await statusOf(front, purpose, ({ machine, toolkit, receivers }) => {
      tell(
        () =>
          `${machine.name}: a ${purpose.kind}${subscription ? ` of ${subscription}` : ''} begins`,
      );
      const handler = subscription === undefined ? toolkit.release : receivers.get(subscription);
      return handler?.fetch(post(subscription ?? 'release', String(body), headers));
    });
    return { status };
  },
});

/** @returns whether it succeeded */
export const tick = async ({ tell }: World, front: Front): Promise<boolean> =>
  (await statusOf(front, { kind: 'tick' }, ({ machine, toolkit }) => {
    tell(() => `${machine.name}: a tick begins`);
    return toolkit.work.fetch(post('work', ''));
  })) === 200;

/** The schedule ignores the answers. */
export async function tickEachMinute(world: World, front: Front): Promise<never> {
  for (await world.time.pause(minute / 2); ; await world.time.pause(minute))
    void tick(world, front);
}
