/** Control characters, and those that reorder, hide or break text. */
const unprintable = /[\p{C}\p{Zl}\p{Zp}]/gu;

const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;

/**
 * One line that cannot drive a terminal. It uses JSON's escapes, so a line of JSON keeps its value.
 */
export const printable = (text: string): string =>
  text.replace(unprintable, (char) => char.split('').map(escaped).join(''));
