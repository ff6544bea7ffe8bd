import { attempted, type Failure, malformed } from '../../shared/core/errors.ts';
import { isNestedDeeper, withBigints } from '../../shared/core/json.ts';
import { attribute } from '../../shared/core/message.ts';
import { failureDetails } from '../view/failure.ts';
import type { Fields } from '../view/fields.ts';
import { type Html, html } from '../view/html.ts';
import { form as formOf, named } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';
import { oncePerForm } from './form-once.ts';

/**
 * A JSON reviver that keeps numbers as written. An account number, for example, may have more
 * digits than a JavaScript number can hold.
 */
const asWritten = (
  _: string,
  value: unknown,
  { source = '' }: { readonly source?: string } = {},
): unknown => (typeof value === 'number' ? JSON.rawJSON(source) : value);

/** JSON that is nested deeper is not indented, because indentation would multiply its size. */
const indentedLevels = 100;

/** Bytes as indented JSON, or else as text, or else as hexadecimal. */
export function readable(data: Uint8Array): string {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(data);
    if (isNestedDeeper(text, indentedLevels)) return text;
    return attempted(() => JSON.stringify(JSON.parse(text, asWritten), null, 2)) ?? text;
  } catch {
    return Buffer.from(data)
      .toString('hex')
      .replace(/(.{2})/g, '$1 ')
      .trimEnd();
  }
}

export function shownBody(data: Uint8Array, attributes: Readonly<Record<string, string>>): Html {
  const lines = Object.entries(attributes).map(([name, value]) => `${name}: ${value}\n`);
  return html`<b>Body</b><pre>${readable(data)}</pre>${lines.length > 0 && html`<b>Attributes</b><pre>${lines}</pre>`}`;
}

const showBody: Action = async (view, form) => {
  const name = form.get('body') ?? '';
  const body = await view.readBody(name);
  const about = { body: name };
  if (!body) {
    const text = name.startsWith('ptk-dedup/')
      ? 'Its result is not stored. The option replay stores results.'
      : 'The body is no longer stored.';
    return { kind: 'nothing', text, about };
  }
  if (body.kind === 'result')
    return {
      kind: 'done',
      text: html`<b>Result</b><pre>${JSON.stringify(body.value, withBigints, 2)}</pre>`,
      about,
    };
  const key = body.attributes?.[attribute.key];
  const text = html`${key && html`<p>Message ${named(key)}</p>`}${shownBody(body.data, body.attributes ?? {})}`;
  return { kind: 'done', text, about };
};

/**
 * A button that shows the message and stack of an error, if the service stored them.
 * @param of the form fields `consumer`, and `key` or `stream`
 */
export const errorButton = (
  view: View,
  failure: Failure | undefined,
  of: Fields,
): Html | undefined =>
  view.showsPayloads && hasDetails(failure)
    ? formOf({ action: 'message.error', label: 'Show error', fields: of }, 'quiet')
    : undefined;

const hasDetails = (failure: Failure | undefined): failure is Failure =>
  Boolean(failure?.message || failure?.stack);

const showError: Action = async (view, form) => {
  const [consumer, key, stream] = ['consumer', 'key', 'stream'].map(
    (name) => form.get(name) ?? undefined,
  );
  const about = { consumer, key, stream };
  if (!view.showsPayloads)
    return { kind: 'refused', text: 'This console shows no payloads.', about };
  const found =
    key === undefined
      ? [await view.read('stream', consumer ?? '', stream ?? '')]
      : (await view.read('message', key, stream, { consumer })).lives.filter(
          (life) => life.consumer === consumer,
        );
  const failure = found.map(({ diagnosis }) => diagnosis.failure).find(hasDetails);
  if (!failure) return { kind: 'nothing', text: 'The error is no longer stored.', about };
  const subject = html`<p>${key === undefined ? 'Stream' : 'Message'} ${named(key ?? stream ?? '')}, consumer ${named(consumer ?? '')}</p>`;
  return {
    kind: 'done',
    text: html`${subject}${failureDetails(view.redactError(failure))}`,
    about,
  };
};

const retryNow: Action = async ({ operator }, form) => {
  const [consumer = '', key = '', shown] = ['consumer', 'key', 'attempts'].map(
    (name) => form.get(name) ?? undefined,
  );
  if (shown !== undefined && !/^\d{1,15}$/.test(shown))
    throw malformed(`attempts is "${shown.slice(0, 100)}"; it must be a whole number`);
  const result = await operator.retries.now({
    consumer,
    key,
    ...(shown !== undefined && { attempts: Number(shown) }),
  });
  const about = { consumer, key };
  if (result.outcome === 'requested') return { kind: 'done', text: result.text, about };
  return {
    kind: result.reason === 'done' || result.reason === 'running' ? 'nothing' : 'refused',
    text: result.text,
    about,
  };
};

const retryAll: Action = async ({ operator }, form) => {
  const group = { consumer: form.get('consumer') ?? '', cause: form.get('cause') ?? '' };
  const { text, ...counts } = await operator.retries.group(group);
  return { kind: counts.requested > 0 ? 'done' : 'nothing', text, about: { ...group, ...counts } };
};

export const messageActions = {
  'message.retry': retryNow,
  'message.retryAll': oncePerForm(retryAll),
};
export const messageLooks = { 'message.body': showBody, 'message.error': showError };
