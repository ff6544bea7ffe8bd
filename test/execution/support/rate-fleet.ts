import type { Receiver, Toolkit } from '../../../src/connect/api.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';
import { mostWithin } from '../../support/time/most-within.ts';

export const transports = ['subscribe', 'receive'] as const;

export type FleetPlan = {
  readonly transport?: (typeof transports)[number];
  readonly perSecond?: number;
  /** Further options of `subscribe` or `receive`. */
  readonly options?: object;
  readonly handlerMs?: number;
  readonly callMs?: number;
  readonly connections?: number;
  /** Each worker's messages form this many streams. */
  readonly streams?: number;
  readonly failsFirstAttempt?: boolean;
};

type Handled = { readonly key: string };
type Context = { readonly attempt: number; readonly transaction?: { beganAtMs: number } };
type Call = {
  readonly atMs: number;
  readonly worker: number;
  readonly attempt: number;
  /** Since its first message was sent. */
  readonly waitedMs: number;
  /** Since its transaction began. */
  readonly openMs: number;
};

const redeliverMs = 1_000;

/**
 * Workers that share a rate, on a virtual clock. A test chooses the worker that first gets a
 * message. Redeliveries go to all open workers in turn.
 */
export function rateFleet(plan: FleetPlan = {}) {
  const { transport = 'subscribe', perSecond = 20, handlerMs = 10, callMs = 10, streams } = plan;
  const open: { readonly id: number; readonly receiver: Receiver }[] = [];
  const calls: Call[] = [];
  const sentAtMs = new Map<string, number>();
  const unhandled = new Set<string>();
  /** What to do once the message with this key is handled. */
  const onHandled = new Map<string, () => void>();
  let [seed, turn, workerCount] = [1, 0, 0];
  let addressee: string | undefined;

  const route = (count = open.length) => {
    const index = open.findIndex(({ id }) => String(id) === addressee);
    addressee = undefined;
    return (index < 0 ? turn++ : index) % count;
  };
  const service = virtualService({
    callMs,
    redeliverMs,
    connections: plan.connections,
    route,
    accepts({ worker }) {
      addressee = worker;
      return true;
    },
    random() {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed / 2_147_483_647;
    },
  });

  async function push(attributes: Record<string, string>) {
    const id = attributes['ptk-key'];
    const event = { id, specversion: '1.0', data: { message: { messageId: id, attributes } } };
    const isAcked = () =>
      open[route()]?.receiver.event(event).then(
        () => true,
        () => false,
      );
    addressee = attributes.worker;
    while (!(await isAcked())) await service.pause(redeliverMs);
  }
  const deliver = (attributes: Record<string, string>) =>
    void (transport === 'receive'
      ? push(attributes)
      : service.deliver('orders', [{ data: new Uint8Array(), attributes }]));

  /** @param skewMs how wrong the worker's wall clock is */
  async function start(skewMs = 0) {
    const id = workerCount++;
    const process = service.start({ relay: false, cpu: 'always' });
    Object.assign(process.clock, {
      nowMs: () => service.nowMs() + skewMs,
      // The monotonic clocks of two processes have nothing in common.
      monotonicMs: () => service.nowMs() - Date.UTC(2026, 0, 1) + id * 77_777,
    });
    /** The times of its successful calls for the record of the rate. */
    const cost = { reads: [] as number[], writes: [] as number[] };
    const delays = { readMs: 0, writeMs: 0 };
    process.afterCall = (what) => {
      if (!what.includes('ptk-rate')) return;
      const isRead = what.startsWith('a read');
      (isRead ? cost.reads : cost.writes).push(service.nowMs());
      const delayMs = isRead ? delays.readMs : delays.writeMs;
      return delayMs > 0 && service.pause(delayMs);
    };

    const handle = async (given: Handled | Handled[], { attempt, transaction }: Context) => {
      const keys = [given].flat().map(({ key }) => key);
      const atMs = service.nowMs();
      const waitedMs = atMs - (sentAtMs.get(keys[0] ?? '') ?? atMs);
      const openMs = atMs - (transaction?.beganAtMs ?? atMs);
      calls.push({ atMs, worker: id, attempt, waitedMs, openMs });
      await new Promise<void>((resolve) => process.clock.after(handlerMs, resolve));
      if (plan.failsFirstAttempt && attempt === 1) throw new Error('503');
      for (const key of keys) if (unhandled.delete(key)) onHandled.get(key)?.();
    };
    const options = {
      rate: { perSecond, shared: true },
      ...(transport === 'receive' && { token: 'platform' }),
      ...(streams && { fifo: { startAt: 1 } }),
      ...plan.options,
    };
    const consume = process.ptk[transport] as Toolkit['receive'];
    const receiver = await service.settled(consume('orders', handle as never, options as never));
    const member = { id, receiver };
    open.push(member);

    let sent = 0;
    let isBusy = false;
    const attributesOf = (n: number) => ({
      worker: String(id),
      'ptk-key': `${id}/${n}`,
      ...(streams && {
        'ptk-stream': `${id}/${n % streams}`,
        'ptk-seq': String(Math.floor(n / streams) + 1),
        'ptk-epoch': '1',
      }),
    });
    function send(count = 1) {
      for (let left = count; left > 0; left--) {
        const attributes = attributesOf(sent++);
        const key = attributes['ptk-key'];
        sentAtMs.set(key, service.nowMs());
        unhandled.add(key);
        onHandled.set(key, () => isBusy && send());
        deliver(attributes);
      }
    }
    return {
      id,
      process,
      subscription: receiver,
      cost,
      /** Delays the responses to its calls for the record of the rate. */
      delays,
      send,
      /** Sends copies of its first messages. */
      sendAgain(count: number) {
        for (let n = 0; n < count; n++) deliver(attributesOf(n));
      },
      /** Sends a backlog, and replaces each of its messages once that is handled. */
      keepBusy(backlog = Math.max(3 * perSecond, 5)) {
        isBusy = true;
        send(backlog);
      },
      stopSending() {
        isBusy = false;
      },
      close() {
        isBusy = false;
        open.splice(open.indexOf(member), 1);
        return service.settled(process.ptk.close());
      },
      /** Its messages stay unhandled. */
      kill() {
        isBusy = false;
        process.isDead = true;
      },
    };
  }

  return {
    service,
    calls,
    unhandled,
    start,
    async startMany(count: number) {
      const workers = [];
      while (workers.length < count) workers.push(await start());
      return workers;
    },
    mostInTenSeconds: () =>
      mostWithin(
        10_000,
        calls.map(({ atMs }) => atMs),
      ),
    /** Advances the clock. @returns the share of the rate that was used meanwhile */
    async shareDuring(ms: number) {
      const before = calls.length;
      await service.advance(ms);
      return (calls.length - before) / ((perSecond * ms) / 1_000);
    },
  };
}
