import { type CauseGroup, canRetryGroup } from '../../operator/diagnosis/decide-groups.ts';
import { adviceOfGroup } from '../../operator/diagnosis/describe-groups.ts';
import { lacksText } from '../../operator/diagnosis/hidden-text.ts';
import type { Overview } from '../../operator/overview/overview.ts';
import type { CauseLists } from '../reads/cause-lists.ts';
import { printedCommand } from '../view/command.ts';
import { hiddenTextHint } from '../view/failure.ts';
import { groupCard } from '../view/group-card.ts';
import { type Html, html } from '../view/html.ts';
import { button, count, distance, grouped, named } from '../view/parts.ts';
import type { View } from '../view/view.ts';
import { blockedCard } from './blocked-groups.ts';

/** @param isCut the group may have more members than were read */
export function causeCard(
  view: View,
  group: CauseGroup,
  isCut: boolean,
  { blocked }: CauseLists,
  { rows, nowMs }: Overview,
): Html {
  const { consumer, cause, oldestAtMs, members } = group;
  if (cause.kind === 'blocked') {
    const examples = members.flatMap(({ stream }) => stream ?? []);
    return blockedCard(view, { ...group, cause, examples }, { partial: blocked?.partial, nowMs });
  }
  const size = isCut && html`<span class="size">${grouped(group.count)}+</span>`;
  const advice = html`<div>${adviceOfGroup(group).join(' ')}</div>${lacksText(cause.failure) && hiddenTextHint}`;
  const since = distance(oldestAtMs, nowMs);
  if (cause.kind === 'missing')
    return groupCard(group, {
      tone: 'bad',
      label: 'missing',
      size,
      text: html`${advice}<div>To skip the messages: ${printedCommand('subscriptions skip-lost', cause.subscription)}</div>`,
      footer: html`Began ${since}`,
    });
  const all = isCut && rows.find((row) => row.consumer === consumer)?.retrying;
  const deed = {
    action: 'message.retryAll',
    label: 'Retry these now',
    fields: { form: view.system.randomId(), consumer, cause: cause.id },
  };
  return groupCard(group, {
    tone: 'wait',
    label: 'retrying',
    size,
    text: html`${advice}${all && all.count > group.count && html`<div>This consumer has <b>${count(all)}</b> retrying messages. A retry also finds those with this cause that were not counted here.</div>`}`,
    footer: html`Cause ${named(cause.id)} · began ${since}`,
    buttons: html`${canRetryGroup(group) && button(view, deed, 'quiet')}`,
  });
}
