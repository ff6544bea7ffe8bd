import type { DeadLetterAction } from '../../operator/dead-letters/commands.ts';
import { maxCountedLetters } from '../../operator/dead-letters/groups.ts';
import type { BatchCounts } from '../../operator/reports/dead-letters.ts';
import type { Count } from '../../shared/backends/store/inspection.ts';
import { malformed } from '../../shared/core/errors.ts';
import { type DeadLetterGroup, lettersIn } from '../../shared/failures/dead-letters/causes.ts';
import { ordersBySubscription } from '../../shared/failures/dead-letters/decide-order.ts';
import { decodeGroup, encodeGroup } from '../../shared/failures/dead-letters/group-key.ts';
import type { GroupKey } from '../../shared/failures/dead-letters/inspection.ts';
import { confirmButton, isAsking, question } from '../view/confirm.ts';
import { type Html, html, link } from '../view/html.ts';
import { orderWarning } from '../view/order.ts';
import {
  countCell,
  distance,
  facts,
  grouped,
  linkTo,
  numberColumn,
  plural,
  table,
} from '../view/parts.ts';
import { pauseWarning } from '../view/pause.ts';
import type { Action, ActionResult, View } from '../view/view.ts';
import { createJobs, type Job, reloading } from './letters-jobs.ts';
import {
  allGroups,
  causeIn,
  causeOfGroup,
  consequenceOfRetry,
  factsOfGroup,
  heading,
  isRiskyToRetry,
  letters,
  path,
  sourceOf,
  wholeNumberIn,
  withCheckedOperator,
} from './letters-parts.ts';

/**
 * The actions "Retry all" and "Discard all" on a group of dead letters, and their progress page.
 */

/**
 * A group of dead letters as a page showed it. `untilMs` is when the page was read, by the
 * database's clock, and `untilOrderMs` is the sort position of the group's latest dead letter.
 */
export type ShownGroup = {
  readonly group: GroupKey;
  readonly cause: string | undefined;
  readonly untilMs: number;
  readonly untilOrderMs: number;
};
/**
 * One "Retry all" or "Discard all" of a group of dead letters. `selected` is the number of dead
 * letters that had the group's cause when the work first started.
 */
type Batch = ShownGroup & { readonly id: string; readonly selected?: number | undefined };

const labels: Readonly<Record<DeadLetterAction, string>> = {
  retry: 'Retry all',
  discard: 'Discard all',
};

/**
 * The form fields that identify a "Retry all" or "Discard all". The field `form` is a nonce, which
 * `script.js` ignores when it compares a refreshed page with the current one.
 */
const fieldsOf = ({ id, group, cause, selected, untilMs, untilOrderMs }: Batch) => ({
  form: id,
  group: encodeGroup(group),
  cause,
  selected,
  until: untilMs,
  latest: untilOrderMs,
});

/** @throws MALFORMED_MESSAGE */
function batchIn(fields: URLSearchParams): Batch {
  const id = fields.get('form') ?? '';
  if (!/^[\w-]{1,64}$/.test(id)) throw malformed('the id of the form is missing');
  return {
    id,
    group: decodeGroup(fields.get('group') ?? ''),
    cause: causeIn(fields),
    selected: fields.get('selected') ? wholeNumberIn(fields, 'selected') : undefined,
    untilMs: wholeNumberIn(fields, 'until'),
    untilOrderMs: wholeNumberIn(fields, 'latest'),
  };
}

const batchButton = (view: View, verb: DeadLetterAction, batch: Batch, label = labels[verb]) =>
  confirmButton(
    view,
    { action: `letters.${verb}All`, label, fields: fieldsOf(batch) },
    verb === 'retry' && !isRiskyToRetry(batch.group.reason) ? 'main' : 'quiet',
  );

export const groupButtons = (view: View, shown: ShownGroup, first?: Html): Html =>
  html`<div class="buttons">${first}${(['retry', 'discard'] as const).map((verb) => batchButton(view, verb, { ...shown, id: view.system.randomId() }))}</div>`;

/**
 * The background jobs of "Retry all" and "Discard all". Each job counts the dead letters that it
 * left unchanged, by reason.
 */
const jobs = createJobs<Map<string, number>>();
const mostReasons = 5;

export const actOnGroup =
  (verb: DeadLetterAction): Action =>
  async (view, form): Promise<ActionResult> => {
    const batch = batchIn(form);
    const { id, group, cause, untilMs, untilOrderMs } = batch;
    const about = { ...group, cause, batch: id };
    const search = await view.operator.deadLetters.search();
    const isListed = cause !== undefined || (verb === 'discard' && isAsking(form));
    const [causes, latest] = await Promise.all([
      isListed ? search.causes(batch) : undefined,
      search.latestOfDeadLetterGroup(group),
    ]);
    const count = causes
      ? { count: lettersIn(causes.rows), isMore: false }
      : await search.countDeadLetterGroup(batch, maxCountedLetters);
    if (search.summary().lacksIndex)
      return { kind: 'refused', text: 'Nothing was changed: a database index is missing.', about };
    if (untilMs > search.nowMs())
      return {
        kind: 'refused',
        text: 'Nothing was changed: the form names a time in the future.',
        about,
      };
    if (isAsking(form)) {
      if (count.count === 0)
        return {
          kind: 'nothing',
          text: 'These dead letters were already retried or discarded.',
          about,
        };
      const consequence =
        verb === 'retry'
          ? consequenceOfRetry(group.reason, Boolean(latest?.imported))
          : 'The messages are deleted and never handled. This cannot be undone.';
      const retried = verb === 'retry' ? (causes ?? (await search.causes(batch))).rows : [];
      return question(form, {
        warning: [
          verb === 'retry' && (await pauseWarning(view, group.consumer)),
          orderWarning(...ordersBySubscription(retried.map((one) => one.outOfOrder))),
        ],
        title: `${verb === 'retry' ? 'Retry' : 'Discard'} ${letters(count)}?`,
        about: factsOfGroup(group),
        list: causes && causeTable(causes.rows, search.nowMs()),
        label: labels[verb],
        consequence: `${consequence} Messages that failed after the page was shown are not included.`,
      });
    }
    const known = jobs.find(view, id);
    const run = ({ progress: left }: Job<Map<string, number>>) =>
      withCheckedOperator(view, ({ deadLetters }) =>
        deadLetters.resolve(verb, {
          of: { group, cause, untilOrderMs },
          batch: { id, untilMs },
          onResult(_, result) {
            if (result.kind !== 'left') return;
            const why =
              left.has(result.why) || left.size < mostReasons
                ? result.why
                : 'other reasons, which are in the log';
            left.set(why, (left.get(why) ?? 0) + 1);
          },
        }),
      );
    const isStarted =
      (!known || known.error !== undefined) && (await jobs.start(view, id, new Map(), run));
    const selected = batch.selected ?? (causes && count.count);
    const location = link(path, { run: verb, ...fieldsOf({ ...batch, selected }) });
    return {
      kind: isStarted ? 'done' : 'nothing',
      text: `${labels[verb]} was started.`,
      about: { ...about, letters: count.count },
      location,
    };
  };

export const mostCausesShown = 100;

export const otherCauses = (groups: readonly DeadLetterGroup[]): Html | false =>
  groups.length > mostCausesShown &&
  html`<p class="cut">And ${plural(lettersIn(groups.slice(mostCausesShown)), 'dead letter')} with ${plural(groups.length - mostCausesShown, 'other cause')}. <code>pubsub-toolkit dead-letters groups</code> lists all.</p>`;

function causeTable(groups: readonly DeadLetterGroup[], nowMs: number): Html {
  const rows = groups
    .slice(0, mostCausesShown)
    .map((group) => [
      grouped(group.count.count),
      group.failure || group.detail ? causeOfGroup(group) : 'No error is stored',
      distance(group.oldestAtMs, nowMs),
      distance(group.latestAtMs, nowMs),
    ]);
  return html`${table([numberColumn('Dead letters'), 'Cause', 'Oldest', 'Latest'], rows)}${otherCauses(groups)}`;
}

const none: Count = { count: 0, isMore: false };

export async function batchPage(view: View, query: URLSearchParams): Promise<Html> {
  const [verb, batch] = [query.get('run'), batchIn(query)];
  if (verb !== 'retry' && verb !== 'discard') throw malformed('run must be retry or discard');
  const { id, group, selected, untilOrderMs } = batch;
  // Read the job's state before the counts. Otherwise a job that ends during the read would make
  // outdated counts look final.
  const job = jobs.find(view, id);
  const [isRunning, error] = [job?.isRunning ?? false, job?.error];
  const isOver = job !== undefined && !isRunning && error === undefined;
  const read = await view.read('batchProgress', isOver, { group, untilOrderMs }, id, selected);
  const counts = { ...read, pending: isOver ? none : read.pending };
  const { pending, retrying, done, failed } = counts;
  const isStopped = !isRunning && pending.count > 0;
  const listOf = (state: string) => link(path, { batch: id, state });
  const tiles = [
    ['Pending', countCell(pending)],
    ...(verb === 'retry'
      ? [
          ['Retrying', countCell(retrying, { href: listOf('retrying'), tone: 'wait' })],
          ['Done', countCell(done)],
          ['Failed again', countCell(failed, { href: listOf('dead'), tone: 'bad' })],
        ]
      : [['Discarded', countCell(done)]]),
  ];
  const { kind, text } = statusOf(verb, counts, isRunning, error);
  const finished = done.count + failed.count;
  return html`
${heading(html`${labels[verb]}: ${sourceOf(group)}, ${group.reason}`, allGroups)}
${(isRunning || retrying.count > 0) && reloading}
<article id="batch" data-live>
<div class="outcome ${kind}" role="status">${text}</div>
${retrying.count > 0 && (await pauseWarning(view, group.consumer))}
<section class="panel">
<progress value="${finished}" max="${Math.max(finished + pending.count + retrying.count, 1)}" aria-label="Progress"></progress>
<ul class="tiles">${tiles.map(([name, cell]) => html`<li>${name} ${cell}</li>`)}</ul>
${[...(job?.progress ?? [])].map(([why, count]) => html`<p class="left">${plural(count, 'letter')} left: ${why}.</p>`)}
${facts(factsOfGroup(group))}
<div class="buttons">${isStopped && batchButton(view, verb, batch, 'Continue')}${linkTo(path, {}, 'Back to all dead letters')}</div>
</section>
</article>`;
}

function statusOf(
  verb: DeadLetterAction,
  { pending, retrying, done, failed, lacksIndex }: BatchCounts,
  isRunning: boolean,
  error: string | undefined,
) {
  const safe = 'No dead letter is lost, and it is safe to continue.';
  if (error !== undefined)
    return { kind: 'refused', text: `This was interrupted: ${error}. ${safe}` };
  if (isRunning) return { kind: 'wait', text: 'In progress. You can leave this page.' };
  if (lacksIndex)
    return { kind: 'wait', text: 'The progress cannot be counted without its index.' };
  if (pending.count > 0)
    return {
      kind: 'wait',
      text: `This console is not working on it: it was restarted, or another instance has the work. ${safe}`,
    };
  if (retrying.count > 0)
    return {
      kind: 'wait',
      text: 'All retries are requested. A running service picks them up; a push service does so on its next tick.',
    };
  if (failed.count > 0)
    return {
      kind: 'refused',
      text: `Finished. ${letters(failed)} failed again, or could not be retried.`,
    };
  if (done.count === 0)
    return {
      kind: 'nothing',
      text: 'Finished, with no dead letter to show: they had changed, or this was long ago.',
    };
  return {
    kind: 'done',
    text: `Finished: ${letters(done)} ${verb === 'retry' ? 'handled, or published again' : 'discarded'}.`,
  };
}
