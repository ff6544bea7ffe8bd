/** Control characters, and the spaces that a browser merges or replaces in copied text. */
const fragile = /[\p{C}\p{Zl}\p{Zp}\xa0]|(?<= ) /u;
const escapedInFormat = new RegExp(String.raw`${fragile.source}|^-|['\\%!]`, 'gu');

/**
 * Quotes an argument for `sh` and `bash` where necessary. The result is one line that is safe to
 * print: `printf` writes the control characters, because not every `sh` knows `$'…'`.
 */
export function quoted(given: string): string {
  // No argument can hold NUL. A shell would drop it, and so pass what may be another name.
  const word = given.replaceAll('\0', '\\0');
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (!fragile.test(word)) return `'${word.replaceAll("'", `'\\''`)}'`;
  const text = word.slice(0, word.split('').findLastIndex((unit) => unit !== '\n') + 1);
  const format = text.replace(escapedInFormat, (char) =>
    [...Buffer.from(char)].map(octal).join(''),
  );
  return `"$(printf '${format}')${newline.repeat(word.length - text.length)}"`;
}

const octal = (byte: number): string => `\\${byte.toString(8).padStart(3, '0')}`;

/** `$(…)` drops final line breaks. A shell starts with a space, a tab and a line break in `IFS`. */
// biome-ignore lint/suspicious/noTemplateCurlyInString: the shell expands it
const newline = '${IFS#??}';

/** A consumer name is an arbitrary user string. */
export const quotedConsumer = (name: string): string =>
  JSON.stringify(name).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, '?');
