import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import stripJsonComments from 'strip-json-comments';

/**
 * Parses JSON as editors and tools save it: in UTF-8, or in the encoding that a byte order mark
 * names, with comments and trailing commas.
 *
 * @throws SyntaxError with the position of the problem; Error for another encoding
 */
export function savedJson(bytes: Uint8Array): unknown {
  const text = stripJsonComments(legacyHookDecode(bytes), { trailingCommas: true });
  // The decoder replaces invalid bytes instead of failing, and JSON has no zero byte.
  if (/[\0\uFFFD]/.test(text))
    throw new Error('it is neither UTF-8 nor UTF-16 with a byte order mark; save it as UTF-8');
  try {
    return JSON.parse(text);
  } catch (error) {
    // The parser's message quotes the input, including line breaks, so put it on one line.
    throw new SyntaxError((error as SyntaxError).message.replace(/\s+/g, ' '));
  }
}
