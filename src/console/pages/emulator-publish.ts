import { dueNow, dueOfText } from '../../operator/typed-time.ts';
import { errorCodeOf, malformed, textOf } from '../../shared/core/errors.ts';
import { stamped } from '../../shared/core/publishing.ts';
import { type Html, html } from '../view/html.ts';
import { dueInput, facts, inputRow, instant, linkTo } from '../view/parts.ts';
import type { ActionResult, View } from '../view/view.ts';
import { shortName } from './emulator-names.ts';
import { emulatorOf } from './emulator-time.ts';
import { oncePerForm } from './form-once.ts';

/** @param topics the full names of the topics to offer */
export function publishForm(view: View, topics: readonly string[]): Html | undefined {
  if (!view.may('emulator.publish') || topics.length === 0) return undefined;
  const typed = view.typed('emulator.publish');
  const options = topics.map(
    (topic) =>
      html`<option value="${topic}"${topic === typed?.topic && html` selected`}>${shortName(topic, view)}</option>`,
  );
  return html`
<details id="publish" class="ask"${typed && html` open`}><summary>Publish a message …</summary>
<form method="post">
<input type="hidden" name="action" value="emulator.publish"><input type="hidden" name="form" value="${view.system.randomId()}">
${facts([
  ['Topic', html`<select name="topic" aria-label="Topic">${options}</select>`],
  [
    'Body',
    html`<textarea name="body" aria-label="Body" rows="4" cols="60">\n${typed?.body}</textarea>`,
  ],
  [
    'Attributes',
    html`<textarea name="attributes" aria-label="Attributes" rows="2" cols="60" placeholder="name=value, one per line">${typed?.attributes}</textarea>`,
  ],
  inputRow('Ordering key', 'orderingKey', typed?.orderingKey),
  inputRow('Key', 'key', typed?.key, 'idempotency key'),
  ['Due', dueInput('due', 'Due', typed?.due)],
])}
<button class="main">Publish</button>
</form></details>`;
}

/** Error codes that mean that nothing was published. The error message says what to fix. */
const unpublishedCodes: readonly unknown[] = ['MALFORMED_MESSAGE', 'MESSAGE_TOO_LARGE', 'REFUSED'];

export const publish = oncePerForm(async (view, form) => {
  try {
    return await published(view, form);
  } catch (error) {
    if (!unpublishedCodes.includes(errorCodeOf(error))) throw error;
    return { kind: 'refused', text: textOf(error) };
  }
});

async function published(view: View, form: URLSearchParams): Promise<ActionResult> {
  // Throws unless the console runs in the emulator's process.
  emulatorOf(view);
  const text = (name: string) => (form.get(name) ?? '').trim();
  const [id, topic, key, due] = [text('form'), text('topic'), text('key'), text('due')];
  const draft = {
    // Browsers send the line breaks of a form field as CR LF.
    data: (form.get('body') ?? '').replaceAll('\r\n', '\n'),
    attributes: attributesIn(text('attributes')),
    ...(text('orderingKey') && { orderingKey: text('orderingKey') }),
    ...(key && { key }),
  };
  const at = dueOfText('the due time', due || 'now', text('zone') || 'UTC');
  if (at === dueNow) {
    // A message without a key gets none of the toolkit's attributes, like a plain Pub/Sub publish.
    const message = key ? stamped(draft, view.system) : { ...draft, data: Buffer.from(draft.data) };
    const [messageId = ''] = await view.publisher.publish(topic, [message]);
    const life = linkTo('emulator-messages', { message: messageId }, messageId);
    return { kind: 'done', text: html`Published as ${life}.`, about: { topic, messageId } };
  }
  await Promise.all(view.runtime.config.delays.queues.map(view.runtime.resources.queue));
  const { dueAtMs } = await view.delays.schedule({ ...draft, target: topic }, { id, at });
  const entry = linkTo('delayed', { id }, 'delayed');
  return {
    kind: 'done',
    text: html`The message is ${entry}, and due at ${instant(dueAtMs)}.`,
    about: { topic, delayId: id, dueAtMs },
  };
}

/** Parses attributes from lines of `name=value`. @throws MALFORMED_MESSAGE */
function attributesIn(text: string): Readonly<Record<string, string>> {
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== '');
  const attributes = lines.map((line) => {
    const end = line.indexOf('=');
    if (end < 1) throw malformed(`the attribute "${line}" has no "=" between name and value`);
    return [line.slice(0, end).trim(), line.slice(end + 1).trim()];
  });
  return Object.fromEntries(attributes);
}
