import { diagnosisOf, toneOf } from '../view/diagnosis.ts';
import { html } from '../view/html.ts';
import { linkTo, named } from '../view/parts.ts';
import type { Page, Section } from '../view/view.ts';
import { noTakeOver } from './stream-actions.ts';

/**
 * Explains why a stream cannot be taken over. No page links here; the route stays for bookmarks and
 * runbooks.
 */
const page: Page = async (view, query) => {
  const [consumer, stream] = [query.get('consumer') ?? '', query.get('stream') ?? ''];
  const { diagnosis, nowMs } = await view.read('stream', consumer, stream);
  const isHeld = diagnosis.cause === 'running' || diagnosis.cause === 'handler-hung';
  return html`
<h1>${named(stream)}</h1>
<div id="held" data-live>
<p class="notice">${isHeld ? `This stream cannot be taken over. ${noTakeOver}` : 'No process holds this stream.'}</p>
<section class="why ${toneOf(diagnosis)}">${diagnosisOf(diagnosis, nowMs)}</section>
</div>
<p>${linkTo('stream', { stream, consumer }, 'Back to the stream')}</p>`;
};

export const takeOver: Section = { path: 'take-over', title: 'Take over', page, under: 'streams' };
