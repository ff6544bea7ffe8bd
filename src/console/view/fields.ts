import { attempted } from '../../shared/core/errors.ts';
import { type Html, html } from './html.ts';

/** The hidden fields of a form; an `undefined` value is left out. */
export type Fields = Readonly<Record<string, string | number | undefined>>;

/**
 * Browsers rewrite line breaks and NUL in a form. A value with control characters is sent as JSON,
 * under its name with this suffix.
 */
const suffix = ':json';

export const hiddenFields = (fields: Fields): readonly Html[] =>
  Object.entries(fields).flatMap(([name, value]) => {
    if (value === undefined) return [];
    const [sentName, sentValue] = /\p{Cc}/u.test(String(value))
      ? [name + suffix, JSON.stringify(value)]
      : [name, value];
    return html`<input type="hidden" name="${sentName}" value="${sentValue}">`;
  });

/**
 * Decodes the values that `hiddenFields` sent as JSON. A field `NAME:json` becomes `NAME`. If its
 * value is not valid JSON, the field is not renamed, so the action finds no field `NAME`.
 */
export const decodedFields = (form: URLSearchParams): URLSearchParams =>
  new URLSearchParams(
    [...form].map(([name, value]): [string, string] =>
      name.endsWith(suffix) ? decoded(name, value) : [name, value],
    ),
  );

function decoded(name: string, value: string): [string, string] {
  const text = attempted(() => String(JSON.parse(value)));
  return text === undefined ? [name, value] : [name.slice(0, -suffix.length), text];
}
