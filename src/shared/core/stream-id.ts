import { malformed } from './errors.ts';
import { decodeName, documentIdBytes, encodeName } from './message.ts';

/** So many code points of a long name are encoded as usual, which keeps its place in lists. */
const head = /^.{0,16}/su;
const reserved = /[\0%/~]/g;
/** `encodeName` writes its escapes in upper case. */
const shiftMark = /%7f([\da-f]{2})/;

const shifted = (text: string, by: number): string =>
  text.replace(/\p{ASCII}/gu, (char) => String.fromCharCode((char.charCodeAt(0) + by) % 128));

const escaped = (char: string): string => encodeName(char, 'stream');

/**
 * A stream's name as the last part of a document id (**wire**): `encodeName`, if that fits. A longer
 * name escapes only four characters. If it has too many of those, its ASCII codes are shifted. An
 * average shift leaves 32 of 1,024 bytes to escape, so some shift fits beside any consumer's name.
 * @param scope the start of the id
 * @throws MALFORMED_MESSAGE for an empty name, a lone surrogate, or a name that no attribute can hold
 */
export function streamIdOf(stream: string, scope = ''): string {
  const usual = scope + encodeName(stream, 'stream');
  if (usual.length <= documentIdBytes) return usual;
  const [start = ''] = head.exec(stream) ?? [];
  const [prefix, rest] = [scope + escaped(start), stream.slice(start.length)];
  for (let by = 0; by < 128 && stream.length < documentIdBytes; by += 1) {
    const tail = by === 0 ? rest : shifted(rest, by);
    const mark = by === 0 ? '' : `%7f${by.toString(16).padStart(2, '0')}`;
    const id = prefix + mark + tail.replace(reserved, escaped);
    if (Buffer.byteLength(id) <= documentIdBytes) return id;
  }
  throw malformed(
    `the stream's name has ${Buffer.byteLength(stream)} bytes; at most 1024 are allowed`,
  );
}

/** The stream of a counter's or a cursor's id; `undefined` for any other string. */
export function streamInId(id: string): string | undefined {
  const [start = '', by, tail = ''] = id.slice(id.indexOf('~') + 1).split(shiftMark);
  const [first, rest] = [decodeName(start), decodeName(tail)];
  if (by === undefined || first === undefined) return first;
  return rest && first + shifted(rest, 128 - Number.parseInt(by, 16));
}
