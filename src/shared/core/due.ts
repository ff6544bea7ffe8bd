import { malformed } from './errors.ts';
import { attribute, type Message } from './message.ts';

/**
 * A message's due time and the instruction it came from. A publisher's retry has the same
 * instruction but a different publish time.
 */
export type Due = { readonly dueAtMs: number; readonly instruction: string };

/**
 * When to deliver a message: `at` a time (ms since the Unix epoch, a `Date` or an RFC 3339 string),
 * or `inMs` from now.
 */
export type When = { readonly at: number | Date | string } | { readonly inMs: number };

/** The last instant of the year 9999, the latest that RFC 3339 can write. */
const latestMs = 253_402_300_799_999;
/**
 * The Unix epoch. Any past due time means now, and some services cannot store the year 1, which
 * many languages use for "no date".
 */
const earliestMs = 0;
/** March 1973 in milliseconds. A smaller timestamp is most likely in seconds. */
const fewestMs = 100_000_000_000;

/**
 * Returns a message's due time from its attributes, falling back to a delay of `defaultMs`. Returns
 * `undefined` if it has no delay.
 * @throws MALFORMED_MESSAGE if the timestamp is invalid, if the delay is neither a number of ms
 * nor an ISO 8601 duration, or if both are set
 * @example
 * const due = dueOf(message);
 * if (due && due.dueAtMs > system.clock.nowMs()) return nack('early');
 */
export function dueOf(
  { attributes, publishTimeMs }: Pick<Message, 'attributes' | 'publishTimeMs'>,
  defaultMs = 0,
): Due | undefined {
  const {
    [attribute.deliverAt]: deliverAt,
    [attribute.delayMs]: delay,
    [attribute.delayFrom]: countedFrom,
  } = attributes;
  if (deliverAt !== undefined && delay !== undefined)
    throw malformed(`${attribute.deliverAt} and ${attribute.delayMs} are both set`);
  const after = (waitMs: number): number => {
    if (publishTimeMs === undefined)
      throw malformed(`a delay of ${waitMs} ms counts from the publish time, which is missing`);
    return checked(publishTimeMs + waitMs, `${waitMs} ms after the publish time`);
  };
  if (deliverAt !== undefined) {
    const instruction = `at ${deliverAt}`;
    const waitMs = signedDurationMs(deliverAt);
    if (waitMs !== undefined) return { dueAtMs: after(waitMs), instruction };
    const dueAtMs = unixTimeMs(deliverAt) ?? instantMs(attribute.deliverAt, deliverAt);
    // The publisher computed the due time with its own clock, which may be wrong.
    if (countedFrom === undefined || publishTimeMs === undefined) return { dueAtMs, instruction };
    return {
      dueAtMs: after(Math.max(dueAtMs - instantMs(attribute.delayFrom, countedFrom), 0)),
      instruction,
    };
  }
  if (delay === undefined)
    return defaultMs === 0
      ? undefined
      : { dueAtMs: after(defaultMs), instruction: `after ${defaultMs}` };
  const waitMs = decimalMs(delay) ?? signedDurationMs(delay);
  if (waitMs === undefined)
    throw malformed(
      `${attribute.delayMs} is ${shown(delay)}; it must be a number of ms, or a duration such as PT15M`,
    );
  return { dueAtMs: after(waitMs), instruction: `after ${delay}` };
}

/**
 * The attributes for republishing a message, whose delay must not start again with the new publish
 * time. An invalid due time is kept, for the consumer to report.
 */
export function withAbsoluteDueTime(
  message: Pick<Message, 'attributes' | 'publishTimeMs'>,
): Message['attributes'] {
  const { attributes } = message;
  const { [attribute.delayMs]: delay, [attribute.delayFrom]: countedFrom, ...others } = attributes;
  const isRelative =
    (delay ?? countedFrom ?? signedDurationMs(attributes[attribute.deliverAt] ?? '')) !== undefined;
  try {
    const due = isRelative && dueOf(message);
    return due
      ? { ...others, [attribute.deliverAt]: new Date(due.dueAtMs).toISOString() }
      : attributes;
  } catch {
    return attributes;
  }
}

/**
 * Converts `when` to a timestamp in ms, rounded up so that nothing is delivered early.
 * @param name the option name to use in error messages
 * @throws MALFORMED_MESSAGE for an invalid time, a timestamp in seconds, a negative or infinite
 * delay, a timestamp as a delay, or a year after 9999
 */
export function dueTimestampOf(when: When, nowMs: number, name = 'at'): number {
  if ('inMs' in when) {
    const { inMs } = when;
    if (!(typeof inMs === 'number' && inMs >= 0))
      throw malformed(`inMs is ${shown(String(inMs))}; it must be a number of ms from 0`);
    const dueAtMs = checked(Math.ceil(nowMs + inMs), `${inMs} ms from now`);
    if (name === 'at') refuseTimeAsDelay(inMs, 'inMs', name);
    else refuseTimeAsDelay(inMs);
    return dueAtMs;
  }
  const { at } = when;
  if (typeof at === 'string') {
    const waitMs = durationMs(at);
    return waitMs === undefined ? instantMs(name, at) : checked(nowMs + waitMs, at);
  }
  const atMs = at instanceof Date ? at.getTime() : at;
  if (typeof atMs !== 'number' || Number.isNaN(atMs))
    throw malformed(`${name} is ${shown(String(at))}, which is not a valid time`);
  if (atMs < fewestMs)
    throw malformed(
      `${name} is ${atMs}; it must be an instant in ms since 1970, and an instant before March 1973 is most likely in seconds`,
    );
  return checked(Math.ceil(atMs), String(atMs));
}

/** A delay of this length is almost always a time, such as `Date.now() + 60_000`. */
export const isTimeAsDelay = (delayMs: number): boolean => delayMs >= 1e12;

/** @throws MALFORMED_MESSAGE */
export function refuseTimeAsDelay(delayMs: number, name = 'delayMs', instead = 'deliverAt'): void {
  if (isTimeAsDelay(delayMs))
    throw malformed(
      `${name} is over 30 years, because it counts from now; pass a time as ${instead}`,
    );
}

/**
 * Converts a point in time, which unlike a due time cannot be a duration, to a timestamp in ms.
 * @throws MALFORMED_MESSAGE
 */
export const pastTimestampOf = (at: Date | string | number, name: string): number =>
  typeof at === 'string' ? instantMs(name, at.trim()) : dueTimestampOf({ at }, 0, name);

/** Java prints a `double` from ten million on with an exponent. */
const decimal = /^-?(?:\d{1,15}(?:\.\d{1,20})?|\d\.\d{1,20}E\d{1,2})$/;

/** Rounds up. A negative delay is overdue, and so due at once. */
const decimalMs = (text: string): number | undefined =>
  decimal.test(text) ? Math.max(Math.ceil(Number(text)), 0) : undefined;

/**
 * Reads a number as ms since 1970, from 2001 to 2286. A number outside that range could also be in
 * seconds or microseconds, or be a date without separators.
 * @returns `undefined` if the text is not a number
 */
function unixTimeMs(text: string): number | undefined {
  if (!/^\d+(?:\.\d+)?(?:E\d+)?$/.test(text)) return undefined;
  const atMs = Math.ceil(Number(text));
  if (atMs >= 1e12 && atMs < 1e13) return atMs;
  throw malformed(
    `${attribute.deliverAt} is ${shown(text)}; it must be an RFC 3339 instant such as 2026-01-31T09:30:00Z, or ms since 1970, which have 13 digits; seconds have 10`,
  );
}

/**
 * Removes what Java, Ruby and Go print beside an offset: a space before it, and the zone's name and
 * Go's monotonic clock after it. A name alone is ambiguous, unless it is UTC.
 */
const withPlainOffset = (text: string): string =>
  text
    .replace(/(?<=\d) ([+-]\d{4}) (?:[A-Za-z]{2,5}|[+-]\d{2,4})(?: m=[+-]\d+\.\d+)?$/, '$1')
    .replace(/(?<=\d) ?(Z|[+-]\d\d(?::?\d\d)?)(?:\[[\w/+:-]{1,40}\]| [A-Z]{2,5})?$/, '$1')
    .replace(/(?<=\d) (?:UTC|GMT)$/, 'Z');

/** RFC 3339, plus unambiguous ISO 8601 variants: no seconds, a decimal comma or a short offset. */
const instant =
  /^(\d{4}-\d{2}-\d{2})[T ]((?:[01]\d|2[0-3]):[0-5]\d)(?::([0-5]\d|60)(?:[.,](\d{1,9}))?)?(Z|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?)?$/i;

/** Rounds up to whole ms. Times before 1970 become 0. */
function instantMs(what: string, text: string): number {
  const [, day = '', time = '', seconds = '0', fraction = '', zone] =
    instant.exec(withPlainOffset(text)) ?? [];
  const minuteMs = Date.parse(`${day}T${time}Z`);
  // V8 reads 30 February as 2 March.
  if (Number.isNaN(minuteMs) || !new Date(minuteMs).toISOString().startsWith(day))
    throw malformed(
      `${what} is ${shown(text)}; it must be an RFC 3339 instant such as 2026-01-31T09:30:00Z`,
    );
  if (zone === undefined)
    throw malformed(
      `${what} is ${shown(text)}, which has no time zone; it must end in Z or an offset such as +01:00`,
    );
  const [, sign = '', hours = '0', minutes = '0'] = /([+-])(\d{2}):?(\d{2})?/.exec(zone) ?? [];
  const utcMinuteMs =
    minuteMs - Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  // A leap second is valid only at the end of a UTC day, and counts as the following second.
  if (seconds === '60' && (utcMinuteMs + 60_000) % 86_400_000 !== 0)
    throw malformed(`${what} is ${shown(text)}, which is not a valid leap second`);
  return checked(Math.max(utcMinuteMs + millisecondsOf(seconds, fraction), earliestMs), text);
}

const duration =
  /^P(?=\d|T\d)(?:(\d{1,9})W)?(?:(\d{1,9})D)?(?:T(?=\d)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12})(?:[.,](\d{1,9}))?S)?)?$/i;

/**
 * Parses an ISO 8601 duration with 24-hour days. Months and years vary in length and are not
 * accepted.
 */
function durationMs(text: string): number | undefined {
  const parts = duration.exec(text);
  if (!parts) return undefined;
  const [, weeks = 0, days = 0, hours = 0, minutes = 0, seconds = '0', fraction = ''] = parts;
  return (
    (((Number(weeks) * 7 + Number(days)) * 24 + Number(hours)) * 60 + Number(minutes)) * 60_000 +
    millisecondsOf(seconds, fraction)
  );
}

/** Also reads a negative duration, such as Java's `PT-1M-3S`, which is due at once. */
function signedDurationMs(text: string): number | undefined {
  const isNegative = /^(?:-P[^-]*|P(?:T?-[\d.,]+[A-Z])+)$/i.test(text);
  if (!isNegative) return durationMs(text);
  return durationMs(text.replaceAll('-', '')) === undefined ? undefined : 0;
}

/** Converts seconds and their fraction to milliseconds, rounded up so that nothing is due early. */
const millisecondsOf = (seconds: string, fraction: string): number =>
  Number(seconds) * 1_000 +
  Number(fraction.slice(0, 3).padEnd(3, '0')) +
  (/[1-9]/.test(fraction.slice(3)) ? 1 : 0);

function checked(dueAtMs: number, text: string): number {
  if (dueAtMs > latestMs) throw malformed(`the due time ${shown(text)} is after the year 9999`);
  return dueAtMs;
}

const shown = (text: string): string => JSON.stringify(text.slice(0, 40));
