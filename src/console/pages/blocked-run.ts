import { blockExplanations } from '../../operator/diagnosis/block-explanations.ts';
import { textCaveatOf } from '../../operator/diagnosis/cause-groups.ts';
import {
  type BlockedSelection,
  causeRule,
  groupBlocked,
  isCauseName,
} from '../../operator/diagnosis/decide-blocked.ts';
import { type BulkOutcome, notWokenText } from '../../operator/streams/blocked-streams.ts';
import { countsBefore, isIncomplete } from '../../operator/streams/bulk.ts';
import type { BulkPlan, BulkVerb } from '../../operator/streams/decide-bulk.ts';
import { failureLine, malformed } from '../../shared/core/errors.ts';
import { isAsking, question } from '../view/confirm.ts';
import { type Html, html, link } from '../view/html.ts';
import { countCell, linkTo, plural, streamLink } from '../view/parts.ts';
import { pauseWarning } from '../view/pause.ts';
import type { Action, ActionResult, View } from '../view/view.ts';
import { bulkButton } from './blocked-groups.ts';
import { createJobs, type Job, reloading } from './letters-jobs.ts';
import { wholeNumberIn } from './letters-parts.ts';
import { withoutInfo } from './stream-actions.ts';

// This file resumes or skips many streams: the confirmation, the background job and its progress
// page.

type Run = {
  readonly verb: BulkVerb;
  readonly selection: BlockedSelection;
  outcome: BulkOutcome;
  /** The streams that the job failed to change, as rendered lines. At most `mostShown` are kept. */
  readonly failures: Html[];
};

const jobs = createJobs<Run>('blocked streams');
const mostShown = 10;

/** @throws MALFORMED_MESSAGE */
function selectionIn(form: URLSearchParams): BlockedSelection {
  const [consumer, cause] = [form.get('consumer') || undefined, form.get('cause') || undefined];
  if (cause !== undefined && !isCauseName(cause)) throw malformed(`cause must be ${causeRule}`);
  return { consumer, cause, untilMs: form.has('until') ? wholeNumberIn(form, 'until') : undefined };
}

async function questionOf(
  view: View,
  { verb, streams, excluded }: BulkPlan,
  form: URLSearchParams,
): Promise<ActionResult> {
  const groups = groupBlocked(streams);
  const rows = groups.map(({ count, consumer, cause }): [string, string] => [
    plural(count, 'stream'),
    `${consumer}: ${cause.failure ? failureLine(cause.failure) : cause.reason}${textCaveatOf({ cause, count })}`,
  ]);
  const left = excluded.map(({ count, consumer, why }): [string, string] => [
    `${plural(count, 'stream')} left`,
    `${consumer}: ${why}`,
  ]);
  const reason = groups[0]?.cause.reason ?? 'attempts-exhausted';
  const effect =
    verb === 'skip'
      ? 'In each stream, the failed message becomes a dead letter, and later messages run without it. This cannot be undone.'
      : reason === 'attempts-exhausted'
        ? 'In each stream, the failed message runs again, followed by the parked messages. If it keeps failing, the stream blocks again.'
        : blockExplanations[reason].advice;
  const untilMs = groups.reduce((most, { latestAtMs }) => Math.max(most, latestAtMs), 0);
  const confirmed = new URLSearchParams(form);
  confirmed.set('until', String(Math.ceil(untilMs)));
  const count = plural(streams.length, 'stream');
  return question(confirmed, {
    title: verb === 'resume' ? `Resume ${count}?` : `Skip the failed message of ${count}?`,
    about: [...rows, ...left],
    warning: await pauseWarning(view, ...groups.map(({ consumer }) => consumer)),
    label: verb === 'resume' ? 'Resume' : 'Skip',
    consequence: `${effect} Streams that block after this page was shown are not included.`,
  });
}

const actOnBlocked =
  (verb: BulkVerb): Action =>
  async (view, form) => {
    const id = form.get('form') ?? '';
    if (!/^[\w-]{1,64}$/.test(id)) throw malformed('the id of the form is missing');
    const selection = selectionIn(form);
    if (verb === 'skip' && !(selection.consumer && selection.cause))
      throw malformed('a skip needs a consumer and a cause');
    const about = { ...selection, batch: id };
    const location = link('streams', { run: id });
    const repeated: ActionResult = { kind: 'nothing', text: 'This was already started.', about };
    if (!isAsking(form) && jobs.find(view, id)) return { ...repeated, location };

    const plan = await view.operator.streams.plan(verb, selection);
    if (plan.streams.length === 0) {
      const why = plan.excluded[0]?.why ?? 'these streams are no longer blocked';
      return { kind: 'nothing', text: `Nothing was changed: ${why}.`, about };
    }
    if (isAsking(form)) return questionOf(view, plan, form);
    // A second click may have started the job while the streams were being listed.
    if (jobs.find(view, id)) return { ...repeated, location };
    const run: Run = { verb, selection, outcome: countsBefore(plan.streams.length), failures: [] };
    await jobs.start(view, id, run, async () => {
      run.outcome = await view.operator.streams.run(plan, {
        log: withoutInfo(view.log),
        onResult({ consumer, stream }, result, counts) {
          run.outcome = counts;
          if (result.kind !== 'failed') return;
          view.log.warn({ batch: id, consumer, stream, reason: result.why }, 'stream not changed');
          if (run.failures.length < mostShown)
            run.failures.push(html`${streamLink(stream, consumer)}: ${result.why}`);
        },
      });
    });
    const streams = plan.streams.length;
    return { kind: 'done', text: 'This was started.', about: { ...about, streams }, location };
  };

export const bulkActions: Readonly<Record<string, Action>> = {
  'fifo.resumeAll': actOnBlocked('resume'),
  'fifo.skipAll': actOnBlocked('skip'),
};

const back = linkTo('streams', { list: 'blocked' }, 'Back to the blocked streams');

export function runPage(view: View, id: string): Html {
  const job = jobs.find(view, id);
  if (!job)
    return html`<h1>Blocked streams</h1><article id="run" data-live><div class="outcome wait" role="status">This console is not working on it: it was restarted, or another instance has the work. It is safe to start again for the streams that are still blocked.</div><p>${back}</p></article>`;
  const { verb, selection, outcome, failures } = job.progress;
  const { pending, changed, moved, held, afterSkip, failed, notWoken } = outcome;
  const finished = changed + moved + held + afterSkip + failed;
  const tiles = [
    ['Pending', pending],
    [verb === 'resume' ? 'Resumed' : 'Skipped', changed],
    ['Left', moved + held + afterSkip],
    ['Failed', failed],
  ] as const;
  const left = (count: number, why: string) =>
    count > 0 && html`<p class="left">${plural(count, 'stream')} left: ${why}.</p>`;
  const { kind, text } = statusOf(job);
  const { consumer, cause, untilMs } = selection;
  const again =
    kind === 'refused' &&
    bulkButton(view, verb, 'Continue', { consumer, cause, until: untilMs?.toString() });
  return html`
<h1>${verb === 'resume' ? 'Resume blocked streams' : 'Skip failed messages'}</h1>
${job.isRunning && reloading}
<article id="run" data-live>
<div class="outcome ${kind}" role="status">${text}</div>
<section class="panel">
<progress value="${finished}" max="${finished + pending}" aria-label="Progress"></progress>
<ul class="tiles">${tiles.map(([name, count]) => html`<li>${name} ${countCell({ count, isMore: false }, name === 'Failed' ? { tone: 'bad' } : {})}</li>`)}</ul>
${left(moved, 'changed by another process since the listing')}
${left(held, 'held by a worker or another command')}
${left(afterSkip, 'the previous message was skipped too; to skip another, use the page of the stream, or streams skip --all --force')}
${failures.map((failure) => html`<p class="left">${failure}</p>`)}
${failed > failures.length && html`<p class="left">The other failures are in the log.</p>`}
${notWoken && html`<p class="left">${notWokenText(notWoken)}</p>`}
<div class="buttons">${again}${back}</div>
</section>
</article>`;
}

function statusOf({ isRunning, error, progress: { verb, outcome } }: Job<Run>) {
  if (isRunning) return { kind: 'wait', text: 'In progress. You can leave this page.' };
  if (error !== undefined)
    return { kind: 'refused', text: `This was interrupted: ${error}. It is safe to continue.` };
  if (isIncomplete(outcome))
    return { kind: 'refused', text: 'Some streams were not changed. It is safe to continue.' };
  const streams = plural(outcome.changed, 'stream');
  return {
    kind: 'done',
    text: `Finished: ${verb === 'resume' ? `resumed ${streams}` : `skipped the failed message of ${streams}`}.`,
  };
}
