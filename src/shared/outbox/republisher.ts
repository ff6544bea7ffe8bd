import { ToolkitError, textOf } from '../core/errors.ts';
import { readOptions } from '../core/options.ts';
import type { Publisher } from '../core/ports.ts';
import { forEachConcurrently, withStoreTimeouts } from '../core/time.ts';
import { relayBackoffMs, type Unnumbered } from './decide.ts';
import { outboxOptions } from './options.ts';
import { createGroupPublisher } from './publish-group.ts';
import { entriesAtOnce, streamsAtOnce } from './relay-turns.ts';
import { lateMarkMs, type SequencerParts } from './sequencer.ts';

/** `isRejected`: its caller has got an error already, so `close` does not report it. */
type Left = Pick<Unnumbered, 'stream' | 'key' | 'topic'> & { readonly isRejected?: boolean };

/** Failures beyond this do not lengthen the pause, so a message follows an outage within 16 s. */
const mostFailures = 4;

/**
 * Publishes what a sequencer has numbered and not published, so that it needs a relay only after a
 * crash (protocol 3.5). It keeps only keys, and reads each entry again, because a relay may have
 * published it. It takes no lease: a copy has the same number, which its stream drops.
 */
export function createRepublisher(parts: SequencerParts) {
  const { log } = parts;
  /** The last error of each topic. */
  const errors = new Map<string, unknown>();
  const publisher: Publisher = {
    publish: (topic, ...rest) =>
      parts.publisher.publish(topic, ...rest).catch((error: unknown) => {
        errors.set(topic, error);
        throw error;
      }),
  };
  const { clock } = parts.system;
  const { handoffMs, storeTimeoutMs, stubTtlSeconds } = readOptions(outboxOptions, parts.options);
  const streams = withStoreTimeouts(parts.streams, clock, storeTimeoutMs);
  const publishing = { streams, publisher, clock, log, handoffMs };
  const publishEntries = createGroupPublisher(publishing, stubTtlSeconds * 1000);
  /** By stream and key. */
  const left = new Map<string, Map<string, Left>>();
  let refusal: ToolkitError | undefined;
  let passes = Promise.resolve();
  let cancelPause: (() => void) | undefined;
  let [failures, isClosed] = [0, false];

  /** @returns false if the topic has failed */
  const publishPage = async (stream: string, own: Map<string, Left>, page: readonly Left[]) => {
    const sinceMs = clock.monotonicMs();
    const { entries } = await streams.look(stream, page);
    const pending = entries.flatMap((entry) => (entry?.state === 'pending' ? entry : []));
    const { outcomes, dead, mark } = await publishEntries(pending, false);
    const failed = new Set(pending.flatMap(({ key }) => (outcomes.has(key) ? [] : key)));
    // A key that was added again meanwhile may have been numbered after the read.
    for (const one of page)
      if (!failed.has(one.key) && own.get(one.key) === one) own.delete(one.key);
    if (dead[0]) {
      refusal = outcomes.get(dead[0].key) as ToolkitError;
      log.error({ stream, reason: textOf(refusal) }, 'entry can never be published');
    }
    if (clock.monotonicMs() - sinceMs < lateMarkMs) await mark?.();
    return failed.size === 0;
  };

  const publishStream = async (stream: string, own: Map<string, Left>): Promise<boolean> => {
    try {
      if (parts.mode === 'compact') await streams.unload?.(stream, Number.POSITIVE_INFINITY);
      while (own.size > 0)
        if (!(await publishPage(stream, own, [...own.values().take(entriesAtOnce)]))) return false;
      return true;
    } catch (error) {
      log.warn({ stream, reason: textOf(error) }, 'entries not published again');
      return false;
    }
  };

  /** A topic that fails is not tried again in this pass, and its stream goes last in the next. */
  const pass = async () => {
    if (left.size > 0 && streams.isClosed?.()) {
      isClosed = true;
      log.warn(
        { streams: left.size, reason: 'the database client is closed' },
        'left to the relay',
      );
      return;
    }
    const failed = new Set<string | undefined>();
    await forEachConcurrently(streamsAtOnce, [...left], async ([stream, own]) => {
      const topic = own.values().next().value?.topic;
      if (failed.has(topic)) return;
      if (!(await publishStream(stream, own))) failed.add(topic);
      left.delete(stream);
      if (own.size > 0) left.set(stream, own);
    });
    failures = failed.size > 0 ? Math.min(failures + 1, mostFailures) : 0;
  };

  const schedule = () => {
    if (cancelPause || isClosed || left.size === 0) return;
    cancelPause = clock.after(relayBackoffMs(failures + 1), () => {
      passes = passes.then(pass).then(() => {
        cancelPause = undefined;
        schedule();
      });
    });
  };

  return {
    add(messages: readonly Left[], isRejected = false): void {
      for (const { stream, key, topic } of messages) {
        const own = left.getOrInsertComputed(stream, () => new Map());
        own.set(key, {
          stream,
          key,
          topic,
          isRejected: isRejected && (own.get(key)?.isRejected ?? true),
        });
      }
      schedule();
    },
    /** Tries once more. @throws SERVICE_UNAVAILABLE; the error of a topic that refused a message */
    async close(): Promise<void> {
      isClosed = true;
      cancelPause?.();
      passes = passes.then(pass);
      await passes;
      const owed = [...left.values().flatMap((own) => own.values())].filter(
        (one) => !one.isRejected,
      );
      if (owed[0]) {
        const { stream, topic } = owed[0];
        const cause = errors.get(topic);
        throw new ToolkitError(
          'SERVICE_UNAVAILABLE',
          `${owed.length} numbered messages may not have reached their topic, so streams such as ${stream} on ${topic} wait: ${cause ? textOf(cause) : 'see the log'}. Once that is fixed, call close() again, or run npx pubsub-toolkit relay --once`,
          cause,
        );
      }
      if (refusal) throw refusal;
    },
  };
}
