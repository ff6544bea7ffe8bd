import type { Receiver } from '../../../src/connect/api.ts';
import { push } from '../../support/clients/pushes.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

/**
 * A push service in virtual time, with a dead-letter policy and a queue. Like a platform that scales
 * out, it sends a request to a further instance only while the earlier instances are full.
 */
export async function pushFleet({
  instances = 6,
  concurrency = 4,
  dispatches = 100,
  handlerMs = (_key: string): number => 1_000,
} = {}) {
  const tasks = new Map<string, { readonly atMs: number; readonly extra?: number }>();
  const members: { receiver: Receiver; requests: number }[] = [];
  const runs: { readonly key: string; readonly atMs: number }[] = [];
  const state = { ended: 0, peakOfInstance: 0, refusesExtras: false };

  const request = async (body: unknown, headers = {}): Promise<number> => {
    const member =
      members.find(({ requests }) => requests < concurrency) ??
      members.reduce((least, other) => (other.requests < least.requests ? other : least));
    member.requests += 1;
    return push(member.receiver, body, headers).finally(() => (member.requests -= 1));
  };

  let seed = 1;
  const service = virtualService({
    callMs: 10,
    ordering: true,
    random() {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed / 2_147_483_647;
    },
    queue: { rateLimits: { maxConcurrentDispatches: dispatches } },
    metadata: {
      ackDeadlineSeconds: 60,
      pushConfig: { pushEndpoint: 'https://shop.example/pubsub' },
      deadLetterPolicy: { deadLetterTopic: 'projects/shop/topics/dead', maxDeliveryAttempts: 10 },
    },
    onTask({ id, body, scheduledForMs }) {
      const wakeUp = JSON.parse(String(body));
      if (wakeUp.extra && state.refusesExtras) throw new Error('the queue is unavailable');
      if (tasks.has(id)) return;
      tasks.set(id, wakeUp);
      void service
        .pause(Math.max(scheduledForMs - service.nowMs(), 50))
        .then(() => request(wakeUp, { 'x-cloudtasks-taskname': id }));
    },
  });

  const workers = Array.from({ length: instances }, () => service.start({ cpu: 'requests' }));
  for (const { ptk } of workers) {
    let running = 0;
    const handle = async ({ key = '' }: { key?: string | undefined }) => {
      runs.push({ key, atMs: service.nowMs() });
      state.peakOfInstance = Math.max(state.peakOfInstance, ++running);
      await service.pause(handlerMs(key));
      running -= 1;
      state.ended += 1;
    };
    const options = {
      concurrency,
      token: 'platform',
      retry: { attempts: 5 },
      fifo: { startAt: 1 },
    } as const;
    members.push({
      receiver: await service.settled(ptk.receive('orders', handle, options)),
      requests: 0,
    });
  }
  const { subscriptions } = service.start({ cpu: 'requests' }).ptk;

  /** Pushes the lists concurrently, and the messages within each list one after another. */
  const pushAll = (lanes: readonly (readonly object[])[]) =>
    Promise.all(
      lanes.map(async (lane) => {
        for (const body of lane) await request({ ...body, deliveryAttempt: 1 });
      }),
    );

  return {
    service,
    state,
    runs,
    tasks,
    pushAll,
    reads: () => workers.reduce((sum, { reads }) => sum + reads, 0),
    /** Pauses the subscription, pushes the messages, and resumes the subscription. */
    async resumeWith(lanes: readonly (readonly object[])[]): Promise<void> {
      await service.settled(subscriptions.pause('orders'));
      await service.advance(11_000);
      await service.settled(pushAll(lanes));
      await service.advance(3_000);
      await service.settled(subscriptions.resume('orders'));
    },
    /** Advances the clock until `count` handler calls have ended, and returns the elapsed time. */
    async msUntilEnded(count: number): Promise<number> {
      for (let ms = 0; ms < 600_000; ms += 100) {
        if (state.ended >= count) return ms;
        await service.advance(100);
      }
      throw new Error(`only ${state.ended} of ${count} handlers have ended`);
    },
  };
}
