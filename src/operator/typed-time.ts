import parseDuration from 'parse-duration-ms';
import { dueTimestampOf } from '../shared/core/due.ts';
import { attempted, malformed } from '../shared/core/errors.ts';

/** Durations and times as operators type them, in the CLI and in the console. */

/**
 * Reads a duration such as `90s`, `2 hours` or `1h30m`.
 * @returns NaN unless the whole text is understood. A capital `M` may mean months or minutes, and a
 * minus sign may mean a range.
 */
export const durationMsOf = (text: string): number =>
  /M(?![A-Za-z])|-/.test(text) ? Number.NaN : (parseDuration(text) ?? Number.NaN);

/** What `dueOfText` returns for `now`. */
export const dueNow = 'PT0S';

/**
 * Converts a typed due time to the `at` of a delayed message. `now` and durations become ISO 8601
 * durations, so that the database's clock decides the time.
 * @param name the field or flag, for error messages
 * @param zone the time zone of a time that names none; without it, such a time is refused
 * @throws MALFORMED_MESSAGE
 */
export function dueOfText(name: string, typed: string, zone?: string): string {
  const text = typed.trim();
  const isNow = /^(just )?now$/i.test(text) || durationMsOf(/^(.*) ago$/.exec(text)?.[1] ?? '') > 0;
  const waitMs = isNow ? 0 : durationMsOf(text.replace(/^in /i, ''));
  const at = Number.isNaN(waitMs) ? withZone(name, text, zone) : `PT${Math.ceil(waitMs) / 1_000}S`;
  try {
    dueTimestampOf({ at }, 0, name);
    return at;
  } catch (error) {
    // The error of a complete time without a zone names the missing offset.
    if (localTimeOf(at)) throw error;
    throw malformed(
      `${name} is ${JSON.stringify(text.slice(0, 40))}; it must be now, a duration with its unit such as 90s, 1h30m or 30d, or a time such as 2026-01-31 09:30 UTC`,
    );
  }
}

const localTimeOf = (text: string): Temporal.PlainDateTime | undefined =>
  /^[\d-]{10}[T ][\d:.]+$/i.test(text)
    ? attempted(() => Temporal.PlainDateTime.from(text))
    : undefined;

function withZone(name: string, typed: string, zone: string | undefined): string {
  // A tooltip adds the zone's name to the offset.
  const text = typed.replace(/ \([\w/+-]+\)$/, '').replace(/ utc$/, ' UTC');
  const time = localTimeOf(text);
  if (zone === undefined || !time) return text;
  try {
    return time.toZonedDateTime(zone, { disambiguation: 'reject' }).toInstant().toString();
  } catch {
    throw malformed(
      `${name} is "${text}", which occurs twice or never in the time zone ${zone}; correct it, or add an offset such as +01:00`,
    );
  }
}
