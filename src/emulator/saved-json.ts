import stripJsonComments from 'strip-json-comments';

/**
 * Parses JSON as editors and tools save it: UTF-8 or UTF-16, with an optional byte order mark,
 * comments and trailing commas.
 *
 * @throws Error that describes the problem and its position
 */
export function savedJson(bytes: Uint8Array): unknown {
  const text = stripJsonComments(decoded(bytes), { trailingCommas: true });
  try {
    return JSON.parse(text);
  } catch (error) {
    // The parser's message quotes the input, including line breaks, so put it on one line.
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

/**
 * Detects the encoding. JSON starts with an ASCII character, so a zero in the first two bytes
 * identifies UTF-16 even without a byte order mark.
 */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xfe && second === 0xff) || first === 0) return 'utf-16be';
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  return 'utf-8';
}
