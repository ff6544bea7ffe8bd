/**
 * Quotes a shell argument where necessary, and escapes control characters so that it is safe to
 * print.
 */
export function quoted(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (!/[\p{C}\p{Zl}\p{Zp}]/u.test(word)) return `'${word.replaceAll("'", `'\\''`)}'`;
  const escaped = word
    .replace(/[\\']/g, '\\$&')
    .replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (char) => [...Buffer.from(char)].map(hex).join(''));
  return `$'${escaped}'`;
}

const hex = (byte: number): string => `\\x${byte.toString(16).padStart(2, '0')}`;

/** A consumer name is an arbitrary user string. */
export const quotedConsumer = (name: string): string =>
  JSON.stringify(name).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, '?');
