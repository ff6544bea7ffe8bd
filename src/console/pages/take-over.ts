import { readStream } from '../reads/stream.ts';
import { html } from '../view/html.ts';
import { button, distance, facts, linkTo, named, streamLink } from '../view/parts.ts';
import type { Page, Section } from '../view/view.ts';
import { shownFields } from './stream.ts';

/** What `--force` does with the command: it takes a stream from a process that is at work. It has a page of its own, so that nobody does it in passing. */
const page: Page = async (view, query) => {
  const [consumer, stream] = [query.get('consumer') ?? '', query.get('stream') ?? ''];
  const answer = await view.read(readStream, consumer, stream);
  const { standstill: it, nowMs } = answer;
  const back = html`<p>${linkTo('stream', { stream, consumer }, 'Back to the stream')}</p>`;
  if (it.kind !== 'running') return html`<h1>${named(stream)}</h1><p>No process holds this stream at ${named(consumer)}.</p>${back}`;
  return html`
<h1>Take a stream from its process</h1>
<section class="why bad">
<p>The effect of number ${it.seq} may have happened, and happens again.</p>
${facts([
  ['Stream', streamLink(stream, consumer)],
  ['Now', html`A process of ${named(consumer)} runs number ${it.seq}, attempt ${it.attempt}. It began ${distance(it.sinceMs, nowMs)}.`],
  ['Then', `That process may go on, but what it ends with is refused. Number ${it.seq} runs once more, in whichever process gets it.`],
  ['Instead', 'End the process, if you can: its lease is over within a minute, and the number runs again by itself.'],
])}
<div class="buttons">${button(view, { action: 'fifo.takeOver', label: `Run ${it.seq} once more`, fields: shownFields(answer, it.seq) }, 'danger')}</div>
</section>
${back}`;
};

export const takeOver: Section = { path: 'take-over', title: 'Take over', page, under: 'streams' };
