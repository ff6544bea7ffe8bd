import { type ManualTime, manualTime as manualTimeAt } from '../emulator/core/time.ts';
import { addedMsOf } from '../emulator/core/time-values.ts';
import { pastTimestampOf } from '../shared/core/due.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import { checkValue, is } from '../shared/core/option-checks.ts';

/**
 * A clock that moves only when a test advances it: `await time.advance(60_000)`. By default it
 * starts on 1 January 2026, UTC.
 * @param start ms since 1970, a `Date`, or a time with its zone, such as `2026-03-01T09:00:00Z`
 * @throws INVALID_SETTINGS
 */
export function manualTime(start?: number | Date | string): ManualTime {
  return manualTimeAt(start === undefined ? undefined : startMsOf(start));
}

const startRule =
  'a finite number of ms since 1970, a valid Date, or a time such as 2026-01-31T09:30:00Z';

function startMsOf(start: unknown): number {
  if (typeof start === 'string') return parsedStartMs(start);
  // Unlike `instanceof`, this test also recognises a `Date` from a test runner's sandbox.
  const isDate = Object.prototype.toString.call(start) === '[object Date]';
  const startMs = isDate ? Number(start) : addedMsOf(start);
  checkValue(
    'manualTime',
    'the start',
    isDate ? String(start) : start,
    is.rule(startRule, () => Number.isFinite(startMs)),
  );
  return startMs;
}

function parsedStartMs(text: string): number {
  try {
    // `pastTimestampOf` returns 0 for every time before 1970, so `Date.parse` handles those times.
    return pastTimestampOf(text, 'the start') || Date.parse(text) || 0;
  } catch (error) {
    throw invalid(`manualTime: ${textOf(error)}`);
  }
}
