import { html } from '../view/html.ts';
import { distance, grouped, named, pager, plural, table } from '../view/parts.ts';
import type { Page, Section } from '../view/view.ts';
import { shortName } from './emulator-names.ts';
import { emulatorOf } from './emulator-time.ts';

const perPage = 50;

const page: Page = async (view, query) => {
  const { tasks, time } = emulatorOf(view);
  const name = query.get('queue') ?? '';
  const queue = tasks.queues().find((other) => other.name === name);
  if (!queue) return html`<h1>Tasks</h1><p class="notice">Queue not found.</p>`;
  const nowMs = time.nowMs();
  const found = tasks.pending(name, { after: placeIn(query.get('after') ?? ''), limit: perPage });
  const last = found.at(-1);
  const rows = found.map((task) => [
    named(task.name.slice(task.name.lastIndexOf('/') + 1)),
    distance(task.dueAtMs, nowMs),
    named(task.url),
    `${grouped(task.body.length)} B`,
    task.dispatchCount,
    task.responseCount,
  ]);
  return html`
<h1>${named(shortName(name, view))}</h1>
<div id="tasks" data-live>
<p class="hint">${plural(queue.tasks, 'task')}, ${queue.state.toLowerCase()}</p>
${rows.length > 0 && table(['Task', 'Due', 'URL', 'Size', 'Dispatches', 'Responses'], rows)}
${pager('emulator-tasks', query, found.length < perPage ? undefined : last && `${last.dueAtMs} ${last.name}`)}
</div>`;
};

function placeIn(after: string): { readonly dueAtMs: number; readonly name: string } | undefined {
  const [, dueAtMs, name = ''] = /^(\d+) (.+)$/.exec(after) ?? [];
  return dueAtMs === undefined ? undefined : { dueAtMs: Number(dueAtMs), name };
}

export const emulatorTasks: Section = {
  path: 'emulator-tasks',
  title: 'Tasks',
  page,
  under: 'emulator',
  needsEmulator: true,
};
