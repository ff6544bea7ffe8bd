import { startSharedPull } from '../../../../src/shared/backends/transports/pull.ts';
import { ack, type Verdict } from '../../../../src/shared/core/delivery.ts';
import { keptDeadLetters, silentLog } from '../../../../src/testing/doubles.ts';
import { FakeSubscription } from '../../../support/fakes/fake-subscription.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

interface Sent {
  readonly id: string;
  readonly bytes: number;
  readonly orderingKey: string;
}

interface Options {
  flowControl?: { maxMessages: number; maxBytes: number };
  batching?: { maxMilliseconds: number };
}

const bytesOf = (all: Iterable<Sent>) => [...all].reduce((sum, { bytes }) => sum + bytes, 0);

/**
 * A pull with the flow control of `subscribe`. Its Pub/Sub counts the limits for each gRPC stream,
 * and its client reopens an ended stream after 100 ms. A handler runs until the test ends it.
 */
export function windowedPull(concurrency: number) {
  const system = manualSystem();
  const backlog: Sent[] = [];
  const unacked = new Set<Sent>();
  const peak = { messages: 0, bytes: 0 };
  const running = new Map<string, (verdict: Verdict) => void>();
  const clients: ReturnType<typeof newClient>[] = [];
  const nacked: string[] = [];

  const send = () => {
    for (const client of clients)
      for (let [next] = backlog; next && client.hasRoom(); [next] = backlog) {
        backlog.shift();
        unacked.add(next);
        peak.messages = Math.max(peak.messages, unacked.size);
        peak.bytes = Math.max(peak.bytes, bytesOf(unacked));
        client.deliver(next);
      }
  };
  function newClient() {
    const fake = new FakeSubscription(system.clock.nowMs);
    const options: Options = {};
    let onStream: Set<Sent> | undefined;
    let isClosed = false;
    const tracker: { stream?: object | undefined } = {};
    const open = () => {
      if (isClosed) return;
      onStream = new Set();
      tracker.stream = {
        on: () => tracker.stream,
        removeAllListeners: () => tracker.stream,
        read: () => null,
        once: (_: string, listener: () => void) => system.clock.after(1, listener),
        end() {
          onStream = undefined;
        },
      };
      send();
    };
    const subscription = Object.assign(fake, {
      _subscriber: { _stream: { _streams: [tracker] } },
      setOptions: (given: Options) => void Object.assign(options, given),
      async close() {
        [isClosed, onStream] = [true, undefined];
        while (own.size > 0) await new Promise((resolve) => fake.once('settled', resolve));
      },
    });
    const own = new Set<Sent>();
    system.clock.after(1, open);
    return {
      subscription,
      options,
      isOpen: () => onStream !== undefined,
      hasRoom: (): boolean =>
        onStream !== undefined &&
        onStream.size < (options.flowControl?.maxMessages ?? 0) &&
        bytesOf(onStream) < (options.flowControl?.maxBytes ?? 0),
      deliver(sent: Sent) {
        const stream = onStream?.add(sent);
        own.add(sent);
        const settle = () => {
          for (const set of [stream, own, unacked]) set?.delete(sent);
          fake.emit('settled');
          system.clock.after(1, send);
        };
        fake.deliver(sent.id, {
          data: { length: sent.bytes },
          attributes: {},
          orderingKey: sent.orderingKey,
          ackWithResponse: async () => settle() ?? 'SUCCESS',
          nack: () => settle() ?? nacked.push(sent.id),
        });
      },
      expire: () => onStream?.clear(),
      end(isReported: boolean) {
        if (!onStream) return;
        [onStream, tracker.stream] = [undefined, undefined];
        if (isReported) fake.emit('debug', {});
        system.clock.after(100, open);
      },
    };
  }
  const extraStream = () => clients[clients.push(newClient()) - 1]?.subscription as never;
  const pull = startSharedPull(
    {
      subscription: extraStream(),
      extraStream,
      handle: ({ messageId }) => new Promise((resolve) => running.set(messageId, resolve)),
      deadLetters: keptDeadLetters(),
      system,
      log: silentLog,
      options: { concurrency },
    },
    { ordering: true, extendsEndlessly: true },
  );
  let ids = 0;
  const advance = (ms: number) => system.time.advance(ms);
  return {
    pull,
    peak,
    running,
    nacked,
    advance,
    held: () => unacked.size,
    waitingInPubsub: () => backlog.length,
    /** The options of the open streams. */
    streams: () => clients.filter(({ isOpen }) => isOpen()).map(({ options }) => options),
    publish(count: number, bytes = 1, orderingKeyOf = (_: number) => '') {
      for (let n = 0; n < count; n++)
        backlog.push({ id: String(ids++), bytes, orderingKey: orderingKeyOf(n) });
      send();
      return advance(1_000);
    },
    /** @param isReported false for a stream whose keepalive fails */
    endStreams(isReported = true) {
      for (const client of [...clients]) client.end(isReported);
      return advance(1_000);
    },
    /** Pub/Sub stops counting the deliveries of the open streams. */
    expireAll() {
      for (const client of clients) client.expire();
      send();
      return advance(1_000);
    },
    /** Ends the oldest running handlers. */
    finish(count = Number.POSITIVE_INFINITY, verdict: Verdict = ack('processed')) {
      for (const [id, end] of [...running].slice(0, count)) {
        running.delete(id);
        end(verdict);
      }
      return advance(200);
    },
  };
}
