import { hash } from 'node:crypto';

/**
 * `JSON.parse` needs about 100 bytes of memory for each open level, so one message of 10 MB could
 * end the process. This limit is far above what `JSON.stringify` can write.
 */
export const maxJsonLevels = 100_000;

/** Counts the levels of arrays and objects without parsing. The text need not be valid JSON. */
export function isNestedDeeper(text: string, levels: number): boolean {
  if (text.length <= levels) return false;
  if (countOf('[', text, levels) + countOf('{', text, levels) <= levels) return false;
  let depth = 0;
  for (let at = 0; at < text.length && depth <= levels; at++) {
    const code = text.charCodeAt(at);
    if (code === 0x22 /* " */) at = endOfString(text, at);
    else if (code === 0x5b /* [ */ || code === 0x7b /* { */) depth++;
    else if (code === 0x5d /* ] */ || code === 0x7d /* } */) depth--;
  }
  return depth > levels;
}

/** Stops counting above `most`. */
function countOf(character: string, text: string, most: number): number {
  let count = 0;
  for (let at = -1; count <= most; count++) {
    at = text.indexOf(character, at + 1);
    if (at === -1) break;
  }
  return count;
}

export function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}

/** `undefined` if the text is not valid JSON, or is nested too deeply. */
export function tryParseJson(text: string): unknown {
  try {
    return isNestedDeeper(text, maxJsonLevels) ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Like `JSON.parse`, but an integer beyond `Number.MAX_SAFE_INTEGER` becomes a bigint. A number with
 * a fraction or an exponent stays a number.
 * @throws RangeError if the text is nested too deeply; SyntaxError, which quotes the text
 */
export function parseExactly(text: string): unknown {
  if (isNestedDeeper(text, maxJsonLevels))
    throw new RangeError(`it is nested deeper than ${maxJsonLevels} levels`);
  const value = parseIfSafe(text);
  return value === undefined ? parseMarked(text) : value;
}

const isUnsafe = (value: number): boolean => Math.abs(value) > Number.MAX_SAFE_INTEGER;

/**
 * Searches the value, because searching the text costs more, above all for long decimals. It is a
 * function of its own, so that the value is garbage while the text is parsed again.
 */
function parseIfSafe(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return mayBeUnsafe(value, 100) ? undefined : value;
}

const mayBeUnsafe = (value: unknown, levels: number): boolean =>
  typeof value === 'number' ? isUnsafe(value) : isNode(value) && mayHoldUnsafe(value, levels);

/** Does not search more than `levels` down, so that the stack cannot overflow. */
function mayHoldUnsafe(node: Record<string, unknown>, levels: number): boolean {
  if (levels === 0) return true;
  if (Array.isArray(node)) {
    for (let at = 0; at < node.length; at++) if (mayBeUnsafe(node[at], levels - 1)) return true;
  } else for (const name in node) if (mayBeUnsafe(node[name], levels - 1)) return true;
  return false;
}

/**
 * Passes the unsafe integers of valid JSON through `JSON.parse` as marked strings. A reviver would
 * see their digits too, but it overflows the stack, and takes up to 90 times as long.
 */
function parseMarked(text: string): unknown {
  // No text contains its own hash.
  const mark = hash('sha256', text, 'base64url').slice(0, 16);
  const root: unknown[] = [JSON.parse(withMarkedIntegers(text, mark))];
  const nodes: object[] = [root];
  for (let node = nodes.pop(); node; node = nodes.pop())
    for (const name of Array.isArray(node) ? node.keys() : Object.keys(node)) {
      const value: unknown = Reflect.get(node, name);
      if (isNode(value)) nodes.push(value);
      else if (typeof value === 'string' && value.startsWith(mark))
        Reflect.set(node, name, BigInt(value.slice(mark.length)));
    }
  return root[0];
}

function withMarkedIntegers(text: string, mark: string): string {
  const quoteOrInteger = /"|(?<![\d.eE+-])-?\d{16}\d*(?![\d.eE])/g;
  const pieces: string[] = [];
  let copied = 0;
  for (let found = quoteOrInteger.exec(text); found; found = quoteOrInteger.exec(text)) {
    const { 0: token, index } = found;
    if (token === '"') quoteOrInteger.lastIndex = endOfString(text, index) + 1;
    else if (isUnsafe(Number(token))) {
      pieces.push(text.slice(copied, index), '"', mark, token, '"');
      copied = index + token.length;
    }
  }
  return pieces.join('') + text.slice(copied);
}

const isNode = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

/** A replacer for `JSON.stringify` that writes a bigint as an integer. */
export const withBigints = (_name: string, value: unknown): unknown =>
  typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value;

/** As in JSON, neither `null` nor an array counts as an object. */
export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
