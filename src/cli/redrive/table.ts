import { shortName } from '../../shared/core/names.ts';
import { printable } from '../../shared/core/printable.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';

const unprintable = /[\p{C}\p{Z}]/gu;

export const row = (widths: readonly number[], cells: readonly string[], last: string): string =>
  [...widths.map((width, index) => shown(cells[index] ?? '', width).padEnd(width)), last].join(
    '  ',
  );

const decidedWidths = [20, 24, 32, 12, 12, 24] as const;
export const header = row(
  decidedWidths,
  ['message id', 'consumer', 'key', 'its content', 'stored', 'first seen'],
  'outcome',
);

/** The table row for a dead letter and its outcome. Shows a fingerprint instead of the content. */
export function rowOf(
  { deadLetter, evidence, key, source, firstPublishedMs }: DeadLetterInfo,
  fate: string,
): string {
  const { consumer, fingerprint, stored, firstSeenAt } = evidence ?? {
    consumer: shortName(source),
    fingerprint: '',
    stored: '',
    firstSeenAt: instant(firstPublishedMs) ?? '',
  };
  return row(
    decidedWidths,
    [deadLetter.messageId, consumer, key, fingerprint, stored, firstSeenAt],
    masked(fate),
  );
}

const listedWidths = [20, 14, 24, 5, 8, 32] as const;
export const listHeader = row(
  listedWidths,
  ['message id', 'reason', 'source', 'age', 'attempts', 'key'],
  'detail',
);

/** The table row for a dead letter in `redrive --list`. */
export function listRowOf(info: DeadLetterInfo, nowMs: number): string {
  const { deadLetter, reason, source, firstPublishedMs, attempts, key, evidence, detail } = info;
  const age = firstPublishedMs === undefined ? '' : ageText(nowMs - firstPublishedMs);
  const about = evidence ? `known to consumer ${evidence.consumer}` : detail;
  return row(
    listedWidths,
    [deadLetter.messageId, reason, shortName(source), age, String(attempts ?? ''), key],
    masked(about),
  );
}

/** A dead letter, and its outcome if there is one, as a line of JSON. */
export function jsonOf(info: DeadLetterInfo, nowMs: number, outcome?: string): string {
  const { reason, source, firstPublishedMs, attempts = null, key, evidence, detail } = info;
  const known = evidence && {
    consumer: evidence.consumer,
    content: evidence.fingerprint,
    stored: evidence.stored,
  };
  const fields = {
    messageId: info.deadLetter.messageId,
    reason,
    source,
    key,
    firstPublishedAt: instant(firstPublishedMs) ?? null,
    ageMs: firstPublishedMs === undefined ? null : Math.max(nowMs - firstPublishedMs, 0),
    attempts,
    ...(known ?? { detail }),
    outcome,
  };
  return printable(JSON.stringify({ letter: fields }));
}

const instant = (atMs: number | undefined): string | undefined =>
  atMs === undefined ? undefined : new Date(atMs).toISOString();

const ageUnits = [
  [86_400_000, 'd'],
  [3_600_000, 'h'],
  [60_000, 'm'],
] as const;

export function ageText(ms: number): string {
  const [unitMs, unit] = ageUnits.find(([unitMs]) => ms >= unitMs) ?? [1_000, 's'];
  return `${Math.max(Math.floor(ms / unitMs), 0)}${unit}`;
}

/** Replaces each unprintable character with one placeholder, so that a cell keeps its width. */
function masked(text: string): string {
  return text.replace(unprintable, (char) => (char === ' ' ? char : '\uFFFD'));
}

function shown(text: string, width: number): string {
  const chars = [...masked(text)];
  return chars.length <= width ? chars.join('') : `${chars.slice(0, width - 1).join('')}…`;
}
