import { createHash, type Hash } from 'node:crypto';
import canonicalize from 'canonicalize';
import type { JSONValue } from 'json-p3';
import { malformed } from '../../core/errors.ts';
import { endOfString, isNestedDeeper } from '../../core/json.ts';
import { fingerprintOf, hash, longFingerprintOf, type Message } from '../../core/message.ts';

// Reads a JSON payload, and writes its canonical form (RFC 8785). Both run before the claim, where a
// crash uses no attempt, so neither may need much more heap than `JSON.parse`.

/** The canonical form is recursive. */
const levels = 500;
const pieceLength = 65_536;
const utf8 = new TextDecoder('utf-8', { fatal: true });

type Write = (text: string) => void;
/** A text that is produced in pieces. A string of millions of pieces would take 30 bytes for each. */
type Pieces = (write: Write) => void;

/** Joins small pieces, and passes them on once they reach `pieceLength`. @returns the rest */
function drain(pieces: Pieces, take: Write): string {
  let piece = '';
  pieces((text) => {
    piece += text;
    if (piece.length < pieceLength) return;
    take(piece);
    piece = '';
  });
  return piece;
}

/** Collects the pieces outside the heap. */
export function joined(pieces: Pieces): string {
  const buffers: Buffer[] = [];
  const rest = drain(pieces, (piece) => buffers.push(Buffer.from(piece)));
  return buffers.length === 0 ? rest : Buffer.concat([...buffers, Buffer.from(rest)]).toString();
}

/** The SHA-256 of a long text, or else the text. */
function digested(pieces: Pieces) {
  let long: Hash | undefined;
  const rest = drain(pieces, (piece) => {
    long = (long ?? createHash('sha256')).update(piece);
  });
  return { rest, sha256: long?.update(rest).digest('hex') };
}

/** `hash` of the text. */
export function hashOfPieces(pieces: Pieces): string {
  const { rest, sha256 } = digested(pieces);
  return sha256 ?? hash(rest);
}

/** `fingerprintOf` a message whose data is the text. */
export function fingerprintOfPieces(pieces: Pieces, attributes: Message['attributes']): string {
  const { rest, sha256 } = digested(pieces);
  return sha256
    ? longFingerprintOf(sha256, attributes)
    : fingerprintOf({ data: Buffer.from(rest), attributes });
}

function writeString(text: string, write: Write): void {
  if (text.length <= pieceLength) {
    write(canonicalize(text) ?? '');
    return;
  }
  write('"');
  for (let start = 0, end = 0; start < text.length; start = end) {
    end = start + pieceLength;
    // Keeps a surrogate pair in one piece.
    if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++;
    write(canonicalize(text.slice(start, end))?.slice(1, -1) ?? '');
  }
  write('"');
}

/** @throws for a lone surrogate, the only parsed value that has no canonical form */
export function writeValue(value: JSONValue, write: Write): void {
  if (typeof value === 'string') writeString(value, write);
  else if (typeof value !== 'object' || value === null) write(canonicalize(value) ?? '');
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
      if (index > 0) write(',');
      writeString(name, write);
      write(':');
      writeValue(value[name], write);
    }
    write('}');
  }
}

/**
 * The key and the fingerprints of a message are derived in one turn, and share this. Nothing may
 * change the value. The bytes are a copy, because a caller may reuse its buffer.
 */
let last: { readonly data: Buffer; readonly value: JSONValue } | undefined;

/**
 * Parses the payload, turning numbers that a double cannot represent into strings. RFC 8785
 * supports only doubles, so 9007199254740993 and …992 would otherwise give the same key. Rejecting
 * them would exclude common 64-bit ids.
 * @throws MALFORMED_MESSAGE
 */
export function parsed(data: Uint8Array): JSONValue {
  if (last?.data.equals(data)) return last.value;
  last = undefined;
  let text: string;
  try {
    text = utf8.decode(data);
  } catch {
    throw malformed('the payload is not UTF-8');
  }
  if (isNestedDeeper(text, levels))
    throw malformed(`the payload is nested more than ${levels} levels deep`);
  if (mayNeedMarks.test(text)) text = withMarks(text);
  try {
    last = { data: Buffer.from(data), value: JSON.parse(text) };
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
  let copied = 0;
  const withThem = joined((write) => {
    for (let found = quoteOrNumber.exec(text); found; found = quoteOrNumber.exec(text)) {
      const { 0: token, index } = found;
      const isString = token === '"';
      if (isString) quoteOrNumber.lastIndex = endOfString(text, index) + 1;
      const marked = isString
        ? text.startsWith(mark, index + 1) && `"${mark}`
        : markedNumber(token);
      if (!marked || isName(quoteOrNumber.lastIndex)) continue;
      write(text.slice(copied, index) + marked);
      copied = index + token.length;
    }
    if (copied > 0) write(text.slice(copied));
  });
  return withThem || text;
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
