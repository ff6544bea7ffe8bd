import { html } from '../view/html.ts';
import {
  askedButton,
  button,
  empty,
  grouped,
  linkTo,
  numberColumn,
  plural,
  table,
} from '../view/parts.ts';
import type { Action, Page, Section, View } from '../view/view.ts';
import { addFault, faultsOf, removeFaults } from './emulator-faults.ts';
import { projectsOf, shortName } from './emulator-names.ts';
import { publish, publishForm } from './emulator-publish.ts';
import { emulatorOf, moveTime, timeOf } from './emulator-time.ts';

const page: Page = async (view) => {
  const { pubsub, firestore, tasks } = emulatorOf(view);
  const topics = pubsub.topics().map(({ name }) => name);
  const isOnItsPorts = view.mount.startsWith('/console/');
  const others = isOnItsPorts
    ? projectsOf(emulatorOf(view)).filter((project) => project !== view.place.project)
    : [];
  const queues = tasks.queues();
  const streams = pubsub.openStreams();
  const subscriptions = pubsub
    .subscriptions()
    .map(({ name, topic, pushConfig }) => [
      html`<bdi class="id">${shortName(topic, view)}</bdi>`,
      linkTo(
        'emulator-messages',
        { subscription: name },
        html`<bdi class="id">${shortName(name, view)}</bdi>`,
      ),
      grouped(pubsub.backlog(name)),
      pushConfig?.pushEndpoint ||
        plural(streams.filter((open) => open === name).length, 'open stream'),
    ]);
  const alone = topics.filter(
    (name) => !pubsub.subscriptions().some(({ topic }) => topic === name),
  );
  return html`
<h1>Emulator</h1>
<div id="time" data-live>${await timeOf(view)}</div>
<h2>Topics and subscriptions</h2>
<div id="subscriptions" data-live>
${subscriptions.length > 0 ? table(['Topic', 'Subscription', numberColumn('Backlog', 'Unacknowledged messages'), 'Delivered to'], subscriptions) : empty('No subscriptions yet.')}
${alone.length > 0 && html`<p class="hint">Topics without a subscription, whose messages are discarded: ${alone.map((name) => shortName(name, view)).join(', ')}</p>`}
</div>
${publishForm(view, topics)}
<h2>Queues</h2>
<div id="queues" data-live>
${
  queues.length > 0
    ? table(
        ['Queue', 'State', numberColumn('Tasks'), numberColumn('Dispatching')],
        queues.map(({ name, state, tasks: waiting, dispatching }) => [
          linkTo(
            'emulator-tasks',
            { queue: name },
            html`<bdi class="id">${shortName(name, view)}</bdi>`,
          ),
          state.toLowerCase(),
          grouped(waiting),
          grouped(dispatching),
        ]),
      )
    : empty('No queues yet.')
}
</div>
<h2>Faults</h2>
${faultsOf(view)}
<h2>Documents</h2>
<p>${plural(firestore.documentCount(), 'document')} stored. ${linkTo('emulator-documents', {}, 'Browse collections')}</p>
<div class="buttons">${button(view, { action: 'emulator.sweep', label: 'Delete expired documents', fields: {} }, 'quiet')}</div>
${others.length > 0 && html`<h2>Other projects</h2><p>${others.map((project) => html`<a href="/console/@${encodeURIComponent(project)}/emulator">${project}</a> `)}</p>`}
<h2>Reset</h2>
<div class="buttons">${askedButton(view, reset(view), '')}</div>`;
};

const reset = (view: View) => {
  const { pubsub, firestore, tasks } = emulatorOf(view);
  const waiting = tasks.queues().reduce((sum, queue) => sum + queue.tasks, 0);
  return {
    action: 'emulator.reset',
    label: 'Reset the emulator',
    id: 'reset',
    fields: {},
    before: `${plural(pubsub.backlog(), 'message')}, ${plural(firestore.documentCount(), 'document')} and ${plural(waiting, 'task')}, of all projects.`,
    after:
      'All topics, subscriptions, documents and queues are deleted, and the initial fault rules apply.',
  };
};

const resetAll: Action = async (view) => {
  await emulatorOf(view).reset();
  return { kind: 'done', text: 'The emulator was reset.' };
};

/**
 * Deletes expired documents now. Firestore does so eventually, but the emulator only on request.
 */
const sweep: Action = async (view) => {
  const swept = await emulatorOf(view).firestore.sweep();
  const hint = swept === 0 ? ' TTL policies come from --firestore-indexes.' : '';
  return {
    kind: swept === 0 ? 'nothing' : 'done',
    text: `${plural(swept, 'document')} deleted.${hint}`,
    about: { swept },
  };
};

export const emulator: Section = {
  path: 'emulator',
  title: 'Emulator',
  page,
  actions: {
    'emulator.time': moveTime,
    'emulator.publish': publish,
    'emulator.fault': addFault,
    'emulator.faultless': removeFaults,
    'emulator.sweep': sweep,
    'emulator.reset': resetAll,
  },
  needsEmulator: true,
};
