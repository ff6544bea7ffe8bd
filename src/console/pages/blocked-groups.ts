import { blockExplanations } from '../../operator/diagnosis/block-explanations.ts';
import { type BlockedGroup, groupBlocked } from '../../operator/diagnosis/decide-blocked.ts';
import type { BlockedGroups } from '../../operator/reports/streams.ts';
import { type BulkVerb, exclusionOf } from '../../operator/streams/decide-bulk.ts';
import { confirmButton } from '../view/confirm.ts';
import { errorAdvice } from '../view/failure.ts';
import { groupCard } from '../view/group-card.ts';
import { type Html, html } from '../view/html.ts';
import { distance, form, grouped, linkTo, named, plural } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';

const labels: Readonly<Record<BulkVerb, string>> = {
  resume: 'Resume these streams',
  skip: 'Skip their failed messages',
};

/**
 * A button that resumes or skips many streams. The random field `form` is a nonce, which
 * `script.js` ignores when it compares a refreshed page with the current one.
 */
export const bulkButton = (
  view: View,
  verb: BulkVerb,
  label: string,
  selection: Readonly<Record<string, string | undefined>>,
  kind = 'main',
): Html | undefined =>
  confirmButton(
    view,
    { action: `fifo.${verb}All`, label, fields: { form: view.system.randomId(), ...selection } },
    kind,
  );

/** Renders a card for each cause of blocked streams, with the buttons that recover the streams. */
export function groupCards(view: View, shown: BlockedGroups): Html | undefined {
  const { groups, partial } = shown;
  if (groups.length === 0) return undefined;
  const total = groups.reduce((sum, { count }) => sum + count, 0);
  const isAnyResumed = groups.some(({ cause }) => !exclusionOf('resume', cause.reason, false));
  const all = partial?.all ?? { count: total, isMore: false };
  const counted = `${all.isMore ? 'More than ' : ''}${plural(all.count, 'blocked stream')}`;
  const note =
    partial &&
    (all.isMore
      ? '. The groups cover only the longest blocked, so there may be other causes.'
      : `. Comparing their causes, ${grouped(partial.compared)} so far; each refresh continues.`);
  return html`
<div class="offer" id="all-blocked"><span><b>${counted}</b>${note}</span>
<div class="buttons">${partial && form({ action: 'fifo.countBlocked', label: 'Count all', fields: {} }, 'quiet')}${(isAnyResumed || partial) && bulkButton(view, 'resume', 'Resume all', {})}</div></div>
${groups.map((group) => blockedCard(view, group, shown))}`;
}

export function blockedCard(
  view: View,
  group: BlockedGroup,
  { partial, nowMs }: Omit<BlockedGroups, 'groups'>,
): Html {
  const { consumer, cause, oldestAtMs, examples } = group;
  const { summary, advice } = blockExplanations[cause.reason];
  const buttons = (['resume', 'skip'] as const)
    .filter((verb) => !exclusionOf(verb, cause.reason, true))
    .map((verb) => bulkButton(view, verb, labels[verb], { consumer, cause: cause.id }, 'quiet'));
  const members = examples.map((stream) => ({ stream }));
  return groupCard(
    { ...group, members },
    {
      tone: 'bad',
      label: cause.reason,
      size: partial && html`<span class="size" title="Not counted yet">…</span>`,
      text: html`${errorAdvice(cause.failure)}
<div>${summary} ${advice}</div>`,
      footer: html`Cause ${named(cause.id)} · first blocked ${distance(oldestAtMs, nowMs)}`,
      buttons: html`${buttons}`,
    },
  );
}

/**
 * Groups all blocked streams by cause. Runs only on a click, because it reads the record of every
 * blocked stream, which is too many reads for a page that refreshes itself.
 */
export const countBlocked: Action = async (view) => {
  const { streams, nowMs } = await view.operator.streams.blocked();
  const shown = { groups: groupBlocked(streams), nowMs };
  const cards = groupCards(view, shown) ?? linkTo('streams', {}, 'No stream is blocked.');
  return {
    kind: 'done',
    isPage: true,
    text: html`<h1>Blocked streams by cause</h1>${cards}`,
    about: { streams: streams.length },
  };
};
