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
  return value === undefined ? parseMarked(text) : value;
}

const isUnsafe = (value: unknown): boolean =>
  typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;

/**
 * Searches the value, because searching the text costs more, above all for long decimals. It is a
 * function of its own, so that the value is garbage while the text is parsed again.
 */
function parseIfSafe(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return someLeaf([value], isUnsafe) ? undefined : value;
}

/**
 * Passes the unsafe integers of valid JSON through `JSON.parse` as marked strings. A reviver would
 * see their digits too, but it overflows the stack, and takes up to 90 times as long.
 */
function parseMarked(text: string): unknown {
  // No text contains its own hash.
  const mark = hash('sha256', text, 'base64url').slice(0, 16);
  const root = [JSON.parse(withMarkedIntegers(text, mark))];
  someLeaf(root, (value, parent, name) => {
    if (typeof value === 'string' && value.startsWith(mark))
      Reflect.set(parent, name, BigInt(value.slice(mark.length)));
    return false;
  });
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

type LeafTest = (value: unknown, parent: object, name: string | number) => boolean;

/** Whether a value that is no array or object passes the test, at any depth. */
function someLeaf(root: object, test: LeafTest): boolean {
  const deferred = [root];
  for (let node = deferred.pop(); node; node = deferred.pop())
    if (someBelow(node, test, 100, deferred)) return true;
  return false;
}

/** Defers what is more than `levels` below the node, so that the stack cannot overflow. */
function someBelow(node: object, test: LeafTest, levels: number, deferred: object[]): boolean {
  if (levels === 0) deferred.push(node);
  else if (Array.isArray(node))
    for (let at = 0; at < node.length; at++) {
      const value: unknown = node[at];
      if (isNode(value) ? someBelow(value, test, levels - 1, deferred) : test(value, node, at))
        return true;
    }
  else
    for (const name in node) {
      const value: unknown = node[name as keyof object];
      if (
        isNode(value)
          ? Object.hasOwn(node, name) && someBelow(value, test, levels - 1, deferred)
          : test(value, node, name)
      )
        return true;
    }
  return false;
}

const isNode = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** A replacer for `JSON.stringify` that writes a bigint as an integer. */
export const withBigints = (_name: string, value: unknown): unknown =>
  typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value;

/** As in JSON, neither `null` nor an array counts as an object. */
export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
