import type { StreamReport } from '../../operator/diagnosis/read-stream.ts';
import type { Diagnosis, SafeAction } from '../../shared/core/diagnosis.ts';
import { confirmButton } from '../view/confirm.ts';
import { type Html, html, link } from '../view/html.ts';
import { askedButton, button, count, type Deed } from '../view/parts.ts';
import type { View } from '../view/view.ts';
import { resumeButton } from './pause-actions.ts';

/**
 * The message or stream that a diagnosis is about, and that its buttons act on. For a stream,
 * `stream` holds the state that the page has read.
 */
export type Target = {
  readonly consumer?: string | undefined;
  readonly key?: string | undefined;
  readonly stream?: StreamReport | undefined;
  /**
   * Given instead of `stream` if only the consumer's position in the stream was read. The position
   * is enough for the retry button.
   */
  readonly cursor?: ShownCursor | undefined;
};

type ShownCursor = Pick<StreamReport, 'consumer' | 'stream' | 'position'>;

/**
 * Renders a button for each action of a diagnosis, the recommended action first. An action that the
 * console cannot perform gets an explanation instead.
 */
export const remedies = (
  view: View,
  diagnosis: Diagnosis,
  target: Target,
  kind = 'main',
): readonly (Html | undefined)[] => [
  diagnosis.action && offers[diagnosis.action](view, diagnosis, target, kind),
  ...diagnosis.otherActions.map((action) =>
    offers[action](view, diagnosis, target, kind === 'main' ? 'beside' : kind),
  ),
];

type Offer = (view: View, diagnosis: Diagnosis, target: Target, kind: string) => Html | undefined;

const offers: Readonly<Record<SafeAction, Offer>> = {
  retry(view, { deadLetter, cause, sequence, attempts }, target, kind) {
    if (deadLetter) return deadLetterLink(deadLetter.id);
    const { consumer, key } = target;
    const stream = target.stream ?? target.cursor;
    if (stream) {
      const label =
        cause === 'attempts-exhausted'
          ? `Retry message ${sequence}`
          : cause === 'diverted' || cause === 'publisher-restored'
            ? 'Resume the stream'
            : 'Retry now';
      return button(
        view,
        { action: 'fifo.resume', label, fields: shownFields(stream, sequence) },
        kind,
      );
    }
    return button(
      view,
      { action: 'message.retry', label: 'Retry now', fields: { consumer, key, attempts } },
      kind,
    );
  },
  skip: (view, { sequence }, { stream }, kind) =>
    stream && sequence !== undefined ? skip(view, stream, sequence, kind) : undefined,
  reset(view, { sequence }, { stream }, kind) {
    if (!stream) return undefined;
    const deed = {
      action: 'fifo.reset',
      label: 'Reset to the new counter',
      fields: shownFields(stream, sequence),
    };
    const before = `The old counter is done up to sequence number ${stream.position?.last ?? 0}.`;
    const after =
      'The messages of the new counter run, from 1 on. Parked messages of the old counter become dead letters.';
    return askedButton(
      view,
      { ...deed, id: `reset-${stream.position?.epoch}`, before, after },
      kind,
    );
  },
  relay: (view, _, __, kind) =>
    button(view, { action: 'relay.once', label: 'Publish now', fields: {} }, kind),
  release: (view, { delay }, _, kind) =>
    delay && confirmButton(view, delayDeed(view, delay, 'Due now', 'now'), kind),
  repair: (view, { delay }, _, kind) =>
    delay && button(view, delayDeed(view, delay, 'Recreate task', 'same'), kind),
  'resume-queue': (_, __, ___, kind) =>
    reason(
      kind,
      html`The console cannot change a queue. <code>pubsub-toolkit doctor</code> prints the command that does.`,
    ),
  'resume-subscription': (view, { pause }, _, kind) => pause && resumeButton(view, pause, kind),
  'confirm-restore': (_, __, ___, kind) =>
    reason(kind, html`<code>pubsub-toolkit restored</code> resumes all such streams at once.`),
  restart: (_, __, ___, kind) =>
    reason(kind, html`No button can run this message again while its process is alive.`),
};

/**
 * Renders the hint that explains why an action has no button. Renders nothing for the `quiet`
 * style, which is used in table rows that have no room for a hint.
 */
const reason = (kind: string, text: Html): Html | undefined =>
  kind === 'quiet' ? undefined : html`<span class="hint">${text}</span>`;

export const deadLetterLink = (id: string): Html =>
  html`<a href="${link('dead-letters', { id })}">Open the dead letter</a>`;

const delayDeed = (
  view: View,
  { id, generation }: NonNullable<Diagnosis['delay']>,
  label: string,
  at: string,
): Deed => ({
  action: 'delay.reschedule',
  label,
  fields: { form: view.system.randomId(), id, generation, at },
});

function skip(view: View, stream: StreamReport, sequence: number, kind: string): Html | undefined {
  const { parked, squares, key } = stream;
  const isParked = squares.some(({ seq, state }) => seq === sequence && state === 'parked');
  const behind = parked.isMore ? parked : { count: parked.count - Number(isParked), isMore: false };
  const waiting = `${count(behind)} ${behind.count === 1 ? 'message is' : 'messages are'} parked behind it`;
  const before = `The stream waits for sequence number ${sequence}${key === undefined ? '' : ` (key ${key})`}, and ${waiting}.`;
  const after = `${stream.consumer} does not handle it. It becomes a dead letter ${isParked ? 'now' : 'if it still arrives'}, and the stream continues with ${sequence + 1}.`;
  const deed = {
    action: 'fifo.skip',
    label: `Skip message ${sequence}`,
    fields: shownFields(stream, sequence),
  };
  return askedButton(view, { ...deed, id: `skip-${sequence}`, before, after }, kind);
}

/**
 * The hidden form fields that record the stream's position as the page shows it. The action
 * compares them with the stored position, to detect an outdated page.
 */
export const shownFields = (
  { consumer, stream, position }: ShownCursor,
  number?: number,
): Deed['fields'] => ({
  consumer,
  stream,
  number,
  epoch: position?.epoch,
  round: position?.round,
  version: position?.version,
});
