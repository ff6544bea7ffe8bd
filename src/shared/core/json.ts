import { hash } from 'node:crypto';

/**
 * `JSON.parse` needs about 100 bytes of memory for each open level, so one message of 10 MB could
 * end the process. This limit is far above what `JSON.stringify` can write.
 */
export const maxJsonLevels = 100_000;

/** Counts the levels of arrays and objects without parsing. The text need not be valid JSON. */
export function isNestedDeeper(text: string, levels: number): boolean {
  if (text.length <= levels) return false;
  let depth = 0;
  for (let at = 0; at < text.length && depth <= levels; at++) {
    const character = text[at];
    if (character === '"') at = endOfString(text, at);
    else if (character === '[' || character === '{') depth++;
    else if (character === ']' || character === '}') depth--;
  }
  return depth > levels;
}

function endOfString(text: string, start: number): number {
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
  return value === undefined ? parseAgain(text) : value;
}

/** A function of its own, so that its value is garbage while the text is parsed again. */
function parseIfSafe(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return hasUnsafeNumber(value) ? undefined : value;
}

/** Every body takes this path. Searching the text would cost more, above all for long decimals. */
function hasUnsafeNumber(root: unknown): boolean {
  if (typeof root !== 'object') return isUnsafe(root);
  const open: Container[] = [];
  const check = (value: unknown) => {
    if (typeof value === 'object' && value !== null) open.push(value as Container);
    return isUnsafe(value);
  };
  for (let node = root as Container | undefined; node; node = open.pop())
    if (Array.isArray(node)) {
      for (let at = 0; at < node.length; at++) if (check(node[at])) return true;
    } else for (const name in node) if (check(node[name])) return true;
  return false;
}

type Container = Record<string | number, unknown>;

const isUnsafe = (value: unknown): boolean =>
  typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;

/**
 * Passes the unsafe integers of valid JSON through `JSON.parse` as marked strings. A reviver would
 * see their digits too, but it is recursive, and takes up to 90 times as long.
 */
function parseAgain(text: string): unknown {
  // No text contains its own hash.
  const mark = hash('sha256', text, 'base64url').slice(0, 16);
  const quoteOrInteger = /"|(?<![\d.eE+-])-?\d{16}\d*(?![\d.eE])/g;
  let [marked, copied] = ['', 0];
  for (let found = quoteOrInteger.exec(text); found; found = quoteOrInteger.exec(text)) {
    const { 0: token, index } = found;
    if (token === '"') quoteOrInteger.lastIndex = endOfString(text, index) + 1;
    else if (isUnsafe(Number(token))) {
      marked += `${text.slice(copied, index)}"${mark}${token}"`;
      copied = index + token.length;
    }
  }
  const root = { value: JSON.parse(marked + text.slice(copied)) };
  const open: Container[] = [root];
  for (let node = open.pop(); node; node = open.pop())
    for (const name of Array.isArray(node) ? node.keys() : Object.keys(node)) {
      const value = node[name];
      if (typeof value === 'object' && value !== null) open.push(value as Container);
      else if (typeof value === 'string' && value.startsWith(mark))
        node[name] = BigInt(value.slice(mark.length));
    }
  return root.value;
}

/** A replacer for `JSON.stringify` that writes a bigint as an integer. */
export const withBigints = (_name: string, value: unknown): unknown =>
  typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value;

/** As in JSON, neither `null` nor an array counts as an object. */
export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
