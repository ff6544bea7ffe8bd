import type { ManualTime } from '../../emulator/core/time.ts';
import type { Emulator } from '../../emulator/server.ts';
import { readTask } from '../../shared/delay/tasks.ts';
import { type Html, html } from '../view/html.ts';
import { button, distance, instant, lengthOf } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';

/** @throws Error if the console does not run in the emulator's process */
export function emulatorOf({ emulator }: View): Emulator {
  if (!emulator) throw new Error('This works only in the console on the emulator’s own port.');
  return emulator;
}

const isManual = (emulator: Emulator): emulator is Emulator<ManualTime> =>
  'advance' in emulator.time;

const tasksAtOnce = 100;

/**
 * When the next delayed message is due. This may be later than the next task, because the first
 * tasks of a long delay only create further tasks.
 */
function nextDueMs({ tasks, time }: Pick<Emulator, 'tasks' | 'time'>): number | undefined {
  const nowMs = time.nowMs();
  let next: number | undefined;
  for (let after: { readonly dueAtMs: number; readonly name: string } | undefined; ;) {
    const page = tasks.pending(undefined, { after, limit: tasksAtOnce });
    for (const { dueAtMs, body } of page) {
      if (next !== undefined && dueAtMs >= next) return next;
      const itsDueMs = Math.max(readTask(body.toString()).body?.dueAtMs ?? 0, dueAtMs);
      if (itsDueMs > nowMs && (next === undefined || itsDueMs < next)) next = itsDueMs;
    }
    after = page.at(-1);
    if (page.length < tasksAtOnce) return next;
  }
}

/**
 * Renders the emulator's current time and, with manual time, the buttons that advance the clock.
 */
export async function timeOf(view: View): Promise<Html | undefined> {
  const { emulator } = view;
  if (!emulator) return undefined;
  const nowMs = emulator.time.nowMs();
  if (!isManual(emulator))
    return html`<p>Emulator time: ${instant(nowMs)}, from the system clock. Start with <code>--time manual</code> to advance it here.</p>`;
  // Without a Cloud Tasks queue, delayed messages wait in the database, so read their due times
  // there.
  const stored = view.runtime.config.delays.needsNoTask ? (await view.read('delayed')).rows : [];
  const due = [nextDueMs(emulator), stored.find(({ dueAtMs }) => dueAtMs > nowMs)?.dueAtMs].flatMap(
    (atMs) => atMs ?? [],
  );
  const next = due.length > 0 ? Math.min(...due) : undefined;
  const go = (label: string, untilMs: number, kind?: string) =>
    button(view, { action: 'emulator.time', label, fields: { until: untilMs } }, kind);
  return html`<p>Emulator time: ${instant(nowMs)}, paused until you advance it.
${next === undefined ? 'No task is due later.' : html`The next task is due ${distance(next, nowMs)}, at ${instant(next)}.`}</p>
<div class="buttons">${next !== undefined && go('Go to the next one', next)}${steps.map((ms) => go(`+${lengthOf(ms)}`, nowMs + ms, 'quiet'))}</div>`;
}

const steps = [1_000, 60_000, 3_600_000, 86_400_000];

/**
 * Advances the emulator's clock. The form names an absolute time, so a second click has no effect.
 */
export const moveTime: Action = async (view, form) => {
  const emulator = emulatorOf(view);
  const untilMs = Number(form.get('until') || Number.NaN);
  if (!isManual(emulator))
    return {
      kind: 'refused',
      text: 'The emulator uses the system clock; start it with --time manual.',
    };
  if (!(untilMs > 0 && untilMs < 8.64e15))
    return { kind: 'refused', text: 'The form has no valid time to advance to.' };
  const beforeMs = emulator.time.nowMs();
  if (untilMs <= beforeMs)
    return { kind: 'nothing', text: html`Emulator time is already ${instant(beforeMs)}.` };
  await emulator.time.advance(untilMs - beforeMs);
  return {
    kind: 'done',
    text: html`Emulator time is now ${instant(untilMs)}.`,
    about: { before: beforeMs, after: untilMs },
  };
};
