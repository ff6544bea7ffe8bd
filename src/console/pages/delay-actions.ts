import { diagnose } from '../../operator/diagnosis/decide.ts';
import { dueOfText } from '../../operator/typed-time.ts';
import { dueTimestampOf } from '../../shared/core/due.ts';
import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import type { Delayed } from '../../shared/delay/client.ts';
import { isAsking, question } from '../view/confirm.ts';
import { html } from '../view/html.ts';
import { distance, instant, named, topicName } from '../view/parts.ts';
import type { Action, ActionResult, View } from '../view/view.ts';
import { oncePerForm } from './form-once.ts';

/** Describes the outcome of a delayed message that is no longer pending. */
export function endOf({ state, messageId, isDeadLetter }: Delayed): string {
  if (isDeadLetter) return 'The message became a dead letter.';
  if (state === 'fired') return `The message was published with id ${messageId}.`;
  return state === 'cancelled' ? 'The message was cancelled.' : 'The message is being published.';
}

const changedSince =
  'Nothing was changed: the message under this id was replaced or rescheduled since the page was loaded.';
const tooLate = 'Too late: the message has just been published or cancelled.';

/**
 * Calls `change` on the delayed message that the page showed. Refuses if that message has since
 * been replaced or rescheduled. `change` itself must write only if the message's generation (its
 * version number) is still the same.
 */
async function changeIfCurrent(
  view: View,
  form: URLSearchParams,
  change: (current: Delayed) => Promise<ActionResult>,
): Promise<ActionResult> {
  const id = form.get('id') ?? '';
  const current = await view.delays.get(id);
  if (!current)
    return { kind: 'refused', text: 'No delayed message has this id.', about: { delayId: id } };
  const { state, generation, dueAtMs, key } = current;
  const about = { delayId: id, before: { state, generation, dueAtMs } };
  if (state !== 'pending') return { kind: 'nothing', text: endOf(current), about };
  const shown = form.get('generation');
  if (shown !== null && shown !== String(generation))
    return {
      kind: 'refused',
      text: html`${changedSince} The id now holds ${named(key || id)}, due at ${instant(dueAtMs)}.`,
      about,
    };
  try {
    const outcome = await change(current);
    return { ...outcome, about: { ...about, ...outcome.about } };
  } catch (error) {
    if (errorCodeOf(error) !== 'MALFORMED_MESSAGE') throw error;
    return { kind: 'refused', text: `Nothing was changed: ${textOf(error)}.`, about };
  }
}

const cancel: Action = (view, form) =>
  changeIfCurrent(view, form, async ({ id, key, generation }) => {
    const { outcome } = await view.delays.cancelSeen(id, { generation });
    if (outcome !== 'cancelled')
      return { kind: 'refused', text: outcome === 'changed' ? changedSince : tooLate };
    return {
      kind: 'done',
      text: html`${named(key || id)} was cancelled, and will not be published.`,
      about: { after: { state: 'cancelled' } },
    };
  });

/** A message that is due sooner than this counts as published at once. */
const soonMs = 1_000;

/** The field `typed` marks the form whose time the user enters. */
const reschedule = oncePerForm((view, form) =>
  changeIfCurrent(view, form, async (current) => {
    const { id, key, generation } = current;
    const isTyped = form.has('typed');
    const at =
      form.get('at') === 'same' && !isTyped
        ? undefined
        : dueOfText('the new due time', form.get('at') ?? '', form.get('zone') ?? 'UTC');
    const nowMs = (view.emulator?.time ?? view.system.clock).nowMs();
    const isDue = at !== undefined && dueTimestampOf({ at }, nowMs) < nowMs + soonMs;
    const refusal =
      (await view.operator.delays.queueMismatch(id)) ??
      (isDue ? await whyStopped(view, id) : undefined);
    if (refusal !== undefined) return { kind: 'refused', text: `Nothing was changed: ${refusal}.` };
    if (isAsking(form) || (isTyped && isDue)) return dueNowQuestion(form, current, nowMs);
    const end = await view.delays.rescheduleSeen(id, at ?? current.dueAtMs, { generation });
    if (end.outcome !== 'rescheduled')
      return { kind: 'refused', text: end.outcome === 'changed' ? changedSince : tooLate };
    const after = { generation: end.generation, dueAtMs: end.dueAtMs };
    return {
      kind: 'done',
      text: html`${named(key || id)} is due at ${instant(end.dueAtMs)}.`,
      about: { after },
    };
  }),
);

/**
 * Explains why the message's queue is stopped, or returns `undefined` if it is not. The queue may
 * have been paused since the page was loaded.
 */
async function whyStopped({ delays, system }: View, id: string): Promise<string | undefined> {
  const stopped = await delays.stoppedQueueOf(id);
  if (!stopped) return undefined;
  const { summary, advice } = diagnose({ of: 'queue', ...stopped, nowMs: system.clock.nowMs() });
  return `${summary} ${advice}`.replace(/\.$/, '');
}

function dueNowQuestion(
  form: URLSearchParams,
  { id, key, target, dueAtMs, recurrence }: Delayed,
  nowMs: number,
): ActionResult {
  const confirmed = new URLSearchParams(form);
  confirmed.delete('typed');
  confirmed.set('at', 'now');
  return question(confirmed, {
    title: 'Publish this message now?',
    about: [
      ['Key', key && named(key)],
      ['Delay id', named(id)],
      ['Topic', topicName(target)],
      ['Due', html`${instant(dueAtMs)} (${distance(dueAtMs, nowMs)})`],
      [
        'You entered',
        form.has('typed') ? `${form.get('at')}, which is not in the future` : undefined,
      ],
    ],
    consequence: `It is published at once instead of at its due time${recurrence ? ', and keeps repeating' : ''}. This cannot be undone.`,
    label: 'Due now',
  });
}

export const delayActions = { 'delay.cancel': cancel, 'delay.reschedule': reschedule };
