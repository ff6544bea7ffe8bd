import canonicalize from 'canonicalize';
import type { JSONValue } from 'json-p3';
import { malformed } from '../../core/errors.ts';
import { endOfString, isNestedDeeper } from '../../core/json.ts';

// Reads a JSON payload, and writes its canonical form (RFC 8785). Both run before the claim, where a
// crash uses no attempt, so neither may need much more heap than `JSON.parse`.

/** The canonical form is recursive. */
const levels = 500;
const pieceLength = 65_536;
const utf8 = new TextDecoder('utf-8', { fatal: true });

type Write = (text: string) => void;

/** Collects text outside the heap. A string of millions of pieces would take 30 bytes for each. */
function bytesOf(writeAll: (write: Write) => void): Buffer {
  const pieces: Buffer[] = [];
  let piece = '';
  writeAll((text) => {
    piece += text;
    if (piece.length < pieceLength) return;
    pieces.push(Buffer.from(piece));
    piece = '';
  });
  return pieces.length === 0 ? Buffer.from(piece) : Buffer.concat([...pieces, Buffer.from(piece)]);
}

/** @throws for a lone surrogate, the only parsed value that has no canonical form */
function writeValue(value: JSONValue, write: Write): void {
  if (typeof value !== 'object' || value === null) write(canonicalize(value) ?? '');
  else if (Array.isArray(value)) {
    write('[');
    value.forEach((item, index) => {
      if (index > 0) write(',');
      writeValue(item, write);
    });
    write(']');
  } else {
    write('{');
    for (const [index, name] of Object.keys(value).sort().entries()) {
      write(`${index > 0 ? ',' : ''}${canonicalize(name)}:`);
      writeValue(value[name], write);
    }
    write('}');
  }
}

/**
 * Lists of values, with a line feed between values and a tab between lists. Canonical JSON contains
 * neither.
 * @throws for a lone surrogate
 */
export const canonicalBytesOf = (lists: readonly (readonly JSONValue[])[]): Buffer =>
  bytesOf((write) => {
    for (const [place, values] of lists.entries()) {
      if (place > 0) write('\t');
      values.forEach((value, index) => {
        if (index > 0) write('\n');
        writeValue(value, write);
      });
    }
  });

/**
 * Gives properties the order that they have after parsing the canonical form. It replaces the nested
 * objects, because a copy would double the memory.
 * @throws for a lone surrogate
 */
export function inCanonicalOrder(value: JSONValue): JSONValue {
  if (typeof value !== 'object' || value === null) return canonicalize(value) && value;
  if (Array.isArray(value)) {
    for (const [index, item] of value.entries()) value[index] = inCanonicalOrder(item);
    return value;
  }
  const names = Object.keys(value).sort();
  for (const name of names) value[name] = canonicalize(name) && inCanonicalOrder(value[name]);
  return Object.fromEntries(names.map((name) => [name, value[name]]));
}

/** The key and the fingerprints of a message are derived in one turn, and share this. */
let last: { readonly text: string; readonly value: JSONValue } | undefined;

/**
 * Parses the payload, turning numbers that a double cannot represent into strings. RFC 8785
 * supports only doubles, so 9007199254740993 and …992 would otherwise give the same key. Rejecting
 * them would exclude common 64-bit ids.
 * @throws MALFORMED_MESSAGE
 */
export function parsed(data: Uint8Array): JSONValue {
  let text: string;
  try {
    text = utf8.decode(data);
  } catch {
    throw malformed('the payload is not UTF-8');
  }
  if (last?.text === text) return last.value;
  if (isNestedDeeper(text, levels))
    throw malformed(`the payload is nested more than ${levels} levels deep`);
  last = undefined;
  try {
    last = { text, value: JSON.parse(mayNeedMarks.test(text) ? withMarks(text) : text) };
  } catch {
    // The original error message quotes the payload.
    throw malformed('the payload is not JSON');
  }
  // The handler parses the body again, and needs the memory.
  queueMicrotask(() => {
    last = undefined;
  });
  return last.value;
}

/**
 * Prefixes numbers that a double cannot represent. It is doubled at the start of a string, so that
 * the two never collide.
 */
const mark = String.raw`\u0000`;
/** Numbers of up to fifteen digits fit a double. */
const mayNeedMarks = /[\d.]{16}|\d[eE]|\\u0000/;

/** Marks values in the text, which stays as valid or invalid as it was. A reviver doubles the memory. */
function withMarks(text: string): string {
  const quoteOrNumber = /"|(?<![\d.eE+-])-?(?=[\d.]{16}|[\d.]{1,15}[eE])[\d.eE+-]+/g;
  const colon = /\s*:/y;
  const isName = (end: number) => {
    colon.lastIndex = end;
    return colon.test(text);
  };
  return bytesOf((write) => {
    let copied = 0;
    for (let found = quoteOrNumber.exec(text); found; found = quoteOrNumber.exec(text)) {
      const { 0: token, index } = found;
      const isString = token === '"';
      if (isString) quoteOrNumber.lastIndex = endOfString(text, index) + 1;
      const marked = isString ? text.startsWith(mark, index + 1) && `"${mark}` : markedNumber(token);
      if (!marked || isName(quoteOrNumber.lastIndex)) continue;
      write(text.slice(copied, index) + marked);
      copied = index + token.length;
    }
    write(text.slice(copied));
  }).toString();
}

function markedNumber(token: string): string | undefined {
  const exact = decimal(token);
  const isKept = exact === undefined || exact === decimal(String(Number(token)));
  return isKept ? undefined : `"${mark}${exact}"`;
}

/** Normalizes a JSON number: `1.50` and `15e-1` both become `15e-1`. `undefined` for other text. */
function decimal(source: string): string | undefined {
  const [, sign, whole, fraction = '', power = 0] =
    /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(source) ?? [];
  if (whole === undefined) return undefined;
  const digits = (whole + fraction).replace(/^0+/, '');
  if (digits === '') return '0';
  // Trims trailing zeros in a loop, because the pattern /0+$/ takes quadratic time.
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  const exponent = Number(power) - fraction.length + digits.length - end;
  return Number.isSafeInteger(exponent) ? `${sign}${digits.slice(0, end)}e${exponent}` : source;
}
