import stripJsonComments from 'strip-json-comments';

/**
 * JSON as people and tools save it: in UTF-8 or UTF-16, with or without a byte order mark, comments
 * and trailing commas.
 *
 * @throws Error that says what is wrong with it, and where
 */
export function savedJson(bytes: Uint8Array): unknown {
  const text = stripJsonComments(decoded(bytes), { trailingCommas: true });
  try {
    return JSON.parse(text);
  } catch (error) {
    // It quotes what is there, lines and all.
    throw new Error((error as SyntaxError).message.replace(/\s+/g, ' '));
  }
}

function decoded(bytes: Uint8Array): string {
  try {
    return new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
  } catch {
    throw new Error('it is neither UTF-8 nor UTF-16; save it as UTF-8');
  }
}

/** JSON begins with a character of ASCII, so that a zero beside it tells as much as a mark. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xfe && second === 0xff) || first === 0) return 'utf-16be';
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return 'utf-8';
}
