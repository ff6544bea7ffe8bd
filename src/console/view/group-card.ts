import { mostExamples, textCaveatOf } from '../../operator/diagnosis/cause-groups.ts';
import type { Subject } from '../../shared/core/diagnosis.ts';
import type { Failure } from '../../shared/core/errors.ts';
import { failureLine } from './failure.ts';
import { type Html, html, joined } from './html.ts';
import { grouped, keyLink, named, streamLink } from './parts.ts';

type Group = {
  readonly consumer: string;
  readonly cause: { readonly id: string; readonly failure: Failure | undefined };
  readonly count: number;
  readonly members: readonly Subject[];
};

type Card = {
  readonly tone: 'bad' | 'wait';
  readonly label: string;
  /** Shown instead of the group's count. */
  readonly size?: Html | false | undefined;
  readonly text: Html;
  readonly footer: Html;
  readonly buttons?: Html;
};

/** A card for one consumer's streams and messages that are held up by the same cause. */
export function groupCard(
  { consumer, cause, count, members }: Group,
  { tone, label, size, text, footer, buttons }: Card,
): Html {
  const examples = members
    .slice(0, mostExamples)
    .map(({ stream, key = '' }) =>
      stream === undefined ? keyLink(key) : streamLink(stream, consumer),
    );
  return html`
<section class="why ${tone} group" id="cause ${cause.id} ${consumer}">
${size || html`<span class="size">${grouped(count)}</span>`}
<div>
<h2>${named(consumer)} <span class="badge ${tone}">${label}</span></h2>
${cause.failure && html`<div>${failureLine(cause.failure)}${textCaveatOf({ cause, count })}</div>`}${text}
<small>${footer} · ${joined(examples)}${count > examples.length && ', …'}</small>
</div>
<div class="buttons">${buttons}</div>
</section>`;
}
