import type { DeadLetterGroups } from '../../shared/failures/dead-letters/groups.ts';
import {
  groupRetries,
  mostListedSingly,
  type RetryGroup,
} from '../../shared/operations/diagnosis/decide-retry-groups.ts';
import { countedInOneRead } from '../../shared/operations/overview/decide.ts';
import { readFirstGroups } from '../reads/dead-letters.ts';
import type { CountedGroup } from '../reads/decide-problems.ts';
import { type BlockedGroups, readBlockedGroups } from '../reads/streams.ts';
import { failureLine } from '../view/failure.ts';
import { type Html, html } from '../view/html.ts';
import { button, distance, keyLink, named, streamLink } from '../view/parts.ts';
import { problemTable } from '../view/problems.ts';
import type { View } from '../view/view.ts';
import { blockedCard } from './blocked-groups.ts';

/** The reads for the groups of one kind, and what their counts may add. */
const groupReads = 40;
const countReads = 15;
/** Dead letters that take several reads to count can cost this much to group. */
const manyLettersReads = 90;
const mostNamed = 5;

type Causes = {
  readonly blocked: BlockedGroups | undefined;
  readonly letters: DeadLetterGroups | undefined;
};

/** Groups the blocked streams and the dead letters, as far as the page has reads to spare. */
export async function readCauseGroups(
  view: View,
  counts: { readonly blocked: number; readonly letters: number },
  spareReads: number,
): Promise<Causes> {
  const blocked =
    counts.blocked > mostListedSingly && spareReads >= groupReads + countReads
      ? await view.read(readBlockedGroups, groupReads)
      : undefined;
  const needed = counts.letters < countedInOneRead ? groupReads + countReads : manyLettersReads;
  const letters =
    counts.letters > mostListedSingly && spareReads - (blocked?.reads ?? 0) >= needed
      ? await view.read(readFirstGroups, groupReads)
      : undefined;
  return { blocked, letters };
}

/** A card for each consumer and cause, and a table of the problems that are in no group. */
export function groupedProblems(
  view: View,
  { problems, isMore }: CountedGroup,
  blocked: BlockedGroups | undefined,
  nowMs: number,
): { readonly list: Html; readonly hasCards: boolean } {
  const own = blocked?.groups.filter(({ cause }) =>
    problems.some(({ diagnosis }) => diagnosis.cause === cause.reason),
  );
  if (blocked && own?.length)
    return { list: html`${own.map((group) => blockedCard(view, group, blocked))}`, hasCards: true };
  const { groups, others } = groupRetries(problems);
  return {
    list: html`${groups.map((group) => retryCard(view, group, isMore, nowMs))}${others.length > 0 && problemTable(others, nowMs)}`,
    hasCards: groups.length > 0,
  };
}

function retryCard(view: View, group: RetryGroup, isMore: boolean, nowMs: number): Html {
  const { consumer, cause, first, problems, canRetry } = group;
  const { state, failure, advice, sinceMs = nowMs } = first.diagnosis;
  const examples = problems
    .slice(0, mostNamed)
    .map(
      ({ stream, key = '' }, index) =>
        html`${index > 0 && ', '}${stream === undefined ? keyLink(key) : streamLink(stream, consumer)}`,
    );
  const deed = {
    action: 'message.retryAll',
    label: 'Retry these now',
    fields: { consumer, cause },
  };
  return html`
<section class="why wait group" id="${state} ${cause} ${consumer}">
<span class="size">${problems.length}${isMore && '+'}</span>
<div>
<h2>${named(consumer)} <span class="badge wait">${state}</span></h2>
${failure && html`<div>${failureLine(failure)}</div>`}
<div>${advice}</div>
<small>Cause ${named(cause)} · began ${distance(sinceMs, nowMs)} · ${examples}${problems.length > mostNamed && ', …'}</small>
</div>
<div class="buttons">${canRetry && button(view, deed, 'quiet')}</div>
</section>`;
}
