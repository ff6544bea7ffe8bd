import { numericIdOf } from './numeric-ids.ts';

/** Ranks a UTF-16 code unit so that strings sort in UTF-8 byte order: surrogates come last. */
function rank(codeUnit: number): number {
  if (codeUnit < 0xd800) return codeUnit;
  return codeUnit < 0xe000 ? codeUnit + 0x2000 : codeUnit - 0x800;
}

export function compareText(left: string, right: string): number {
  return left === right ? 0 : compareAt(sharedLength(left, right), rank, left, right);
}

/**
 * Compares document names segment by segment, so the end of a segment sorts before any character.
 * Numeric ids sort first, in numeric order.
 */
export function compareNames(left: string, right: string): number {
  if (left === right) return 0;
  const shared = sharedLength(left, right);
  let start = shared;
  while (start > 0 && left.charCodeAt(start - 1) !== slash) start -= 1;
  const leftId = numericIdAt(left, start);
  const rightId = numericIdAt(right, start);
  if (leftId === rightId) return compareAt(shared, nameRank, left, right);
  return rightId === undefined || (leftId !== undefined && leftId < rightId) ? -1 : 1;
}

const slash = '/'.charCodeAt(0);
const underscore = '_'.charCodeAt(0);
const nameRank = (codeUnit: number) => (codeUnit === slash ? -1 : rank(codeUnit));

function numericIdAt(name: string, start: number): bigint | undefined {
  return name.charCodeAt(start) === underscore
    ? numericIdOf(name.slice(start).split('/', 1)[0] ?? '')
    : undefined;
}

function sharedLength(left: string, right: string): number {
  const most = Math.min(left.length, right.length);
  let index = 0;
  while (index < most && left.charCodeAt(index) === right.charCodeAt(index)) index += 1;
  return index;
}

function compareAt(
  index: number,
  order: (codeUnit: number) => number,
  left: string,
  right: string,
): number {
  if (index === left.length || index === right.length) return left.length - right.length;
  return order(left.charCodeAt(index)) - order(right.charCodeAt(index));
}
