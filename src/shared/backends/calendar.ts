import { Cron } from 'croner';
import { explicitCron, standardCron } from '../core/cron.ts';
import { malformed, ToolkitError } from '../core/errors.ts';
import type { Calendar } from '../core/ports.ts';

const shortestMs = 1_000;
const longestMs = 366 * 86_400_000;

const fields =
  'minute 0-59, hour 0-23, day 1-31, month 1-12 or JAN-DEC and weekday 0-7 or SUN-SAT, with seconds 0-59 in front of them if there are six';

/**
 * Computes the occurrences of intervals (1 s to 366 days) and of cron patterns with five fields, or
 * six with seconds:
 * `calendar.next({ cron: '0 8 * * MON-FRI', timeZone: 'Europe/Berlin' }, Date.now(), 0)`.
 *
 * Patterns support `*`, lists, ranges, steps, `L` (last day or last given weekday), `W` (nearest
 * working day) and `#` (nth weekday). If both a day and a weekday are set, either can match; put
 * `+` before the weekday to require both. Also accepted: `@hourly`, `@daily`, `@weekly`,
 * `@monthly`, `@yearly`, a step from a start value such as `7/30`, `?` for `*`, and a seventh field
 * of `*`. Sunday is 0 or 7, not 1 as in Quartz.
 *
 * At daylight saving changes, a pattern with `*` or a step in its seconds, minutes or hours follows
 * elapsed time: skipped times do not fire and repeated times fire twice. For other patterns, a
 * skipped time fires after the clock change and a repeated time fires only the first time. There
 * are no occurrences after the year 9999.
 */
export const calendar: Calendar = {
  next(recurrence, afterMs, anchorMs) {
    if ('everyMs' in recurrence)
      return nextOf(checkedInterval(recurrence.everyMs), afterMs, anchorMs);
    const cron = parsed(recurrence.cron, checkedZone(recurrence.timeZone));
    return cron.nextRun(new Date(afterMs))?.getTime();
  },
};

/** The anchor is the first occurrence. */
const nextOf = (everyMs: number, afterMs: number, anchorMs: number): number =>
  afterMs < anchorMs ? anchorMs : afterMs - ((afterMs - anchorMs) % everyMs) + everyMs;

const shown = (value: unknown): string =>
  typeof value === 'string' ? JSON.stringify(value) : String(value);

function checkedInterval(everyMs: unknown): number {
  if (
    typeof everyMs === 'number' &&
    Number.isInteger(everyMs) &&
    everyMs >= shortestMs &&
    everyMs <= longestMs
  )
    return everyMs;
  throw malformed(
    `everyMs is ${shown(everyMs)}; it must be a whole number from ${shortestMs} to ${longestMs}`,
  );
}

/** Validated here, because a missing name would select the machine's time zone. */
function checkedZone(timeZone: unknown): string {
  try {
    if (typeof timeZone === 'string')
      return new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
  } catch {}
  throw malformed(
    `the time zone is ${shown(timeZone)}; it must be an IANA name such as Europe/Berlin`,
  );
}

function parsed(pattern: unknown, timezone: string): Cron {
  const given = shown(pattern);
  const standard = standardCron(pattern as string);
  const count = typeof pattern === 'string' ? (standard.match(/\S+/g)?.length ?? 0) : undefined;
  if (count !== 5 && count !== 6) {
    const has = count === undefined ? 'is not a string' : `has ${count} fields`;
    throw malformed(`the cron pattern ${given} ${has}; it must have 5 or 6`);
  }
  try {
    // `croner` would parse a string with a colon as a date.
    if (String(pattern).includes(':')) throw new TypeError('a pattern has no colon');
    // The previous release would end such a schedule, because it cannot read the pattern.
    if (/,lw|lw,/i.test(standard)) throw new TypeError('LW cannot be in a list');
    // With this rule, `30 2,14 * * *` neither loses nor gains a run at a daylight saving change. By
    // default `croner` guarantees that only for patterns with one time per day.
    return new Cron(explicitCron(standard), { timezone, fixedTimeRule: 'no-wildcard' });
  } catch (error) {
    // The error messages of `croner` count days and months from 0, so they are not shown.
    throw new ToolkitError(
      'MALFORMED_MESSAGE',
      `the cron pattern ${given} cannot be read; its fields are ${fields}`,
      error,
    );
  }
}
