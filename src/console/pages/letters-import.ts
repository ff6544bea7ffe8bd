import { importWarning } from '../../operator/dead-letters/explanations.ts';
import type { ImportResult, TopicCheck } from '../../operator/dead-letters/topics.ts';
import { forgetTopicChecks } from '../reads/dead-letter-topics.ts';
import { confirmButton, isAsking, question } from '../view/confirm.ts';
import { hiddenFields } from '../view/fields.ts';
import { type Html, html, link } from '../view/html.ts';
import { grouped, named, plural } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';
import { createJobs } from './letters-jobs.ts';
import { path } from './letters-parts.ts';
import { decisionForm, previewLabel, subscriptionIn } from './letters-preview.ts';

/** This file imports dead letters from a Pub/Sub dead-letter topic into the database. */

const importButton = (view: View, subscription: string): Html | undefined =>
  confirmButton(view, { action: 'letters.import', label: 'Import', fields: { subscription } });

export const topicNotices = (view: View, checks: readonly TopicCheck[]): readonly Html[] =>
  checks.flatMap((check) => {
    if (check.kind === 'none') return [];
    const { subscription } = check;
    const text =
      check.kind === 'waiting'
        ? html`At least ${plural(check.atLeast, 'dead letter')} on the subscription ${named(subscription)} ${check.atLeast === 1 ? 'is' : 'are'} not imported, and not counted below.`
        : html`Not checked: dead letters may be waiting on ${subscription === '' ? 'a topic' : html`the subscription ${named(subscription)}`}, but ${check.why}.`;
    const fix =
      subscription !== '' &&
      (importButton(view, subscription) ??
        html`<code>pubsub-toolkit dead-letters import</code> imports them.`);
    return html`<section class="notice offer"><span>${text}</span>${fix}</section>`;
  });

/**
 * Renders the form that imports or previews the dead letters on a Pub/Sub topic. The user may type
 * any subscription, even one that the console has not discovered.
 */
export function topicSection(
  view: View,
  checks: readonly TopicCheck[],
  given: string | undefined,
): Html {
  const known = checks.map(({ subscription }) => subscription);
  const chosen =
    view.typed('letters.fetch', 'letters.import')?.subscription ?? given ?? known[0] ?? '';
  const refused = view.typed('letters.try', 'letters.redrive');
  return html`
<h2>On a topic</h2>
<p class="hint">Pub/Sub's own dead-letter policy and functions without a database put dead letters only on a topic. An import moves them into the database. Fetching shows some, and returns them at once.</p>
<form method="post" class="line">${hiddenFields({ ask: 'first' })}
<label>Subscription <input name="subscription" value="${chosen}" list="subscriptions" required></label>
<datalist id="subscriptions">${known.map((name) => html`<option value="${name}"></option>`)}</datalist>
<button name="action" value="letters.fetch">${previewLabel}</button>
${view.may('letters.import') && html`<button name="action" value="letters.import">Import from it</button>`}
</form>${refused && decisionForm(view, refused)}`;
}

const jobs = createJobs<ImportResult>();
/**
 * How long an import waits for messages. Short, because the operator waits and can import again.
 */
const waitMs = 3_000;

export const importLetters: Action = async (view, form) => {
  const subscription = subscriptionIn(form);
  const run = await view.operator.deadLetterTopics.prepareImport(subscription, waitMs);
  if (isAsking(form))
    return question(form, {
      title: 'Import dead letters?',
      about: [['Subscription', named(subscription)]],
      label: 'Import',
      consequence: `${importWarning} Nothing is retried or discarded, and redrive still finds the dead letters.`,
    });
  const isStarted = await jobs.start(
    view,
    subscription,
    { imported: 0, known: 0, left: 0, warning: undefined },
    async (job) => {
      job.progress = await run((counts) => {
        job.progress = { ...counts, warning: undefined };
      }).finally(() => forgetTopicChecks(view));
    },
  );
  return {
    kind: isStarted ? 'done' : 'nothing',
    text: 'The import was started.',
    about: { subscription },
    location: link(path, { import: subscription }),
  };
};

/** The status of this console's last import from a subscription; `undefined` if there was none. */
export function importStatus(
  view: View,
  subscription: string,
): { readonly isRunning: boolean; readonly status: Html } | undefined {
  const job = jobs.find(view, subscription);
  if (!job) return undefined;
  const { isRunning, error } = job;
  const { imported, known, left, warning } = job.progress;
  const counts = `${grouped(imported)} imported${known > 0 ? `, ${grouped(known)} already known` : ''}${left > 0 ? `, ${grouped(left)} left on the subscription` : ''}.`;
  const [kind, state] = isRunning
    ? ['wait', 'is running']
    : error !== undefined
      ? ['refused', 'has stopped']
      : [warning ? 'wait' : 'done', 'has finished'];
  const note =
    error !== undefined ? `No dead letter is lost. Cause: ${error}.` : warning && `${warning}.`;
  return {
    isRunning,
    status: html`<div class="outcome ${kind}" role="status">The import from ${named(subscription)} ${state}: ${counts} ${note}</div>`,
  };
}
