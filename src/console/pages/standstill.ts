import type { Standstill } from '../reads/decide.ts';
import { type Html, html } from '../view/html.ts';
import { distance, failureText, instant, linkTo, named, plural } from '../view/parts.ts';

/** Why a stream does not go on: one sentence, and what happens next. */
export type Told = {
  readonly tone: 'good' | 'wait' | 'bad' | 'plain';
  readonly sentence: Html;
  readonly next?: string | Html;
};

/** @param nowMs by the store's clock */
export function told(why: Standstill, consumer: string, nowMs: number): Told {
  switch (why.kind) {
    case 'unknown':
      return {
        tone: 'plain',
        sentence: html`${named(consumer)} has seen no message of this stream.`,
        next: 'Look at the names of the stream and the consumer, and at the prefix of the collections.',
      };
    case 'idle':
      return { tone: 'good', sentence: html`Every number is done.` };
    case 'running':
      return {
        tone: 'plain',
        sentence: html`Number ${why.seq} is running. It began ${distance(why.sinceMs, nowMs)}; attempt ${why.attempt}.`,
        next: html`Its process holds the stream, and renews its lease, until ${instant(why.leaseEndsAtMs)} at least.`,
      };
    case 'failed':
      return {
        tone: 'bad',
        sentence: html`Number ${why.seq} failed ${plural(why.attempts, 'time')}, and the stream stopped ${distance(why.sinceMs, nowMs)}.`,
        next: why.failure
          ? html`It last failed with <b>${failureText(why.failure)}</b>. Mend the cause first: then it runs again, and what is parked behind it.`
          : 'Mend the cause first: then it runs again, and what is parked behind it.',
      };
    case 'retrying':
      return {
        tone: 'wait',
        sentence: html`Number ${why.seq} failed ${plural(why.attempts, 'time')}, and its message is on its way again.`,
        next: html`It was first tried ${distance(why.sinceMs, nowMs)}.`,
      };
    case 'diverted':
      return {
        tone: 'bad',
        sentence: html`Its messages go to the topic ${named(why.lane)}, from number ${why.seq} on. That began ${distance(why.sinceMs, nowMs)}.`,
        next: 'Those that went there stay there. The next ones can be handled here again.',
      };
    case 'newEpoch':
      return {
        tone: 'bad',
        sentence: html`The counter of the publisher was made anew ${distance(why.sinceMs, nowMs)}, and its numbers begin at 1 again.`,
        next: 'Wait until the last numbers of the old counter are handled. What is still parked of them becomes a dead letter.',
      };
    case 'unpublished':
      return {
        tone: why.dueAtMs > nowMs ? 'wait' : 'bad',
        sentence: html`Number ${why.seq} is written down, and not published yet.`,
        next:
          why.dueAtMs > nowMs
            ? html`${why.attempts > 0 ? `${plural(why.attempts, 'try', 'tries')} failed. ` : ''}A relay publishes it ${distance(why.dueAtMs, nowMs)}.`
            : html`That should have happened ${distance(why.dueAtMs, nowMs)}: no relay runs, or it does not reach the topic.`,
      };
    case 'delayed':
      return {
        tone: 'wait',
        sentence: html`Number ${why.seq} is delayed. It is due ${distance(why.dueAtMs, nowMs)}, at ${instant(why.dueAtMs)}.`,
      };
    case 'published':
      return {
        tone: 'wait',
        sentence: html`Number ${why.seq} was published ${distance(why.sinceMs, nowMs)}${why.messageId !== undefined && html` as message ${named(why.messageId)}`}, and has not come.`,
        next: why.keepsBody
          ? 'The sweep publishes it again after a while: you can wait.'
          : 'It may still come. Look at the subscription and its dead letters before you pass over it.',
      };
    case 'lost':
      return why.why === 'refused'
        ? {
            tone: 'bad',
            sentence: html`Number ${why.seq} will not come.`,
            next: html`Its topic refused it for good. It stands in the ${linkTo('outbox', { list: 'dead' }, 'outbox')}.`,
          }
        : {
            tone: 'bad',
            sentence: html`Number ${why.seq} was given, and has not come.`,
            next: 'Nobody wrote it down: its publisher died before it had published it, or publishes it just now.',
          };
    case 'parked':
      return why.isSwept
        ? {
            tone: 'wait',
            sentence: html`Number ${why.seq} is here and waits for a sweep, which looks at it ${distance(why.dueAtMs, nowMs)}.`,
          }
        : {
            tone: 'bad',
            sentence: html`Number ${why.seq} is here, and nobody runs it: a sweep should have looked ${distance(why.dueAtMs, nowMs)}.`,
            next: 'See that the sweeps run: by Cloud Scheduler for the function, or in a process that subscribes.',
          };
  }
}
