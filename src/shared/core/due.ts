import { malformed } from './errors.ts';
import { attribute, type Message } from './message.ts';

/** When a message is due, and the instruction that said so: a publisher's retry repeats the instruction, though not the publish time. */
export type Due = { readonly dueAtMs: number; readonly instruction: string };

/** When a message is to be delivered: an instant (ms since 1970, a date or RFC 3339), or a time from now. */
export type When = { readonly at: number | Date | string } | { readonly inMs: number };

/** The last instant of the year 9999, the latest that RFC 3339 can write. */
const latestMs = 253_402_300_799_999;
/** The start of 1970. A due time in the past means now, and not every service can hold the year 1, which many languages write for "no date". */
const earliestMs = 0;
/** March 1973: a smaller number is most likely an instant in seconds. */
const fewestMs = 100_000_000_000;

/**
 * The due time of a message by its attributes, or else by `defaultMs`; `undefined` when it has none.
 * @throws MALFORMED_MESSAGE for a time that is no instant, a delay that is neither a whole number of ms from 0 nor a duration, or both
 * @example
 * const due = dueOf(message);
 * if (due && due.dueAtMs > system.clock.nowMs()) return nack('early');
 */
export function dueOf({ attributes, publishTimeMs }: Pick<Message, 'attributes' | 'publishTimeMs'>, defaultMs = 0): Due | undefined {
  const { [attribute.deliverAt]: deliverAt, [attribute.delayMs]: delay, [attribute.delayFrom]: countedFrom } = attributes;
  if (deliverAt !== undefined && delay !== undefined) throw malformed(`${attribute.deliverAt} and ${attribute.delayMs} are both set`);
  const after = (waitMs: number): number => {
    if (publishTimeMs === undefined) throw malformed(`a delay of ${waitMs} ms counts from the publish time, which is missing`);
    return checked(publishTimeMs + waitMs, `${waitMs} ms after the publish time`);
  };
  if (deliverAt !== undefined) {
    const instruction = `at ${deliverAt}`;
    const waitMs = durationMs(deliverAt);
    if (waitMs !== undefined) return { dueAtMs: after(waitMs), instruction };
    const dueAtMs = instantMs(attribute.deliverAt, deliverAt);
    // The publisher has counted a delay by its own clock, which may be wrong.
    if (countedFrom === undefined || publishTimeMs === undefined) return { dueAtMs, instruction };
    return { dueAtMs: after(Math.max(dueAtMs - instantMs(attribute.delayFrom, countedFrom), 0)), instruction };
  }
  if (delay === undefined) return defaultMs === 0 ? undefined : { dueAtMs: after(defaultMs), instruction: `after ${defaultMs}` };
  const waitMs = /^\d{1,15}$/.test(delay) ? Number(delay) : durationMs(delay);
  if (waitMs === undefined)
    throw malformed(`${attribute.delayMs} is ${shown(delay)}; it must be a whole number of ms from 0, or a duration such as PT15M`);
  return { dueAtMs: after(waitMs), instruction: `after ${delay}` };
}

/**
 * The instant that a caller names, in whole ms, rounded up so that nothing is early.
 * @param name the caller's name for the instant, for error texts
 * @throws MALFORMED_MESSAGE for a value that is no instant, a number of seconds, a negative or endless wait, or a year after 9999
 */
export function instantOf(when: When, nowMs: number, name = 'at'): number {
  if ('inMs' in when) {
    const { inMs } = when;
    if (!(typeof inMs === 'number' && inMs >= 0)) throw malformed(`inMs is ${shown(String(inMs))}; it must be a number of ms from 0`);
    return checked(Math.ceil(nowMs + inMs), `${inMs} ms from now`);
  }
  const { at } = when;
  if (typeof at === 'string') {
    const waitMs = durationMs(at);
    return waitMs === undefined ? instantMs(name, at) : checked(nowMs + waitMs, at);
  }
  const atMs = at instanceof Date ? at.getTime() : at;
  if (typeof atMs !== 'number' || Number.isNaN(atMs)) throw malformed(`${name} is ${shown(String(at))}, which is no instant`);
  if (atMs < fewestMs)
    throw malformed(
      `${name} is ${atMs}; it must be an instant in ms since 1970, and an instant before March 1973 is most likely in seconds`,
    );
  return checked(Math.ceil(atMs), String(atMs));
}

/** RFC 3339, and what else has one meaning: ISO 8601 without seconds, with a comma or with a short offset. */
const instant =
  /^(\d{4}-\d{2}-\d{2})[T ]((?:[01]\d|2[0-3]):[0-5]\d)(?::([0-5]\d|60)(?:[.,](\d{1,9}))?)?(Z|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?)?$/i;

/** Rounded up to whole ms, and to 1970. */
function instantMs(what: string, text: string): number {
  const [, day = '', time = '', seconds = '0', fraction = '', zone] = instant.exec(text) ?? [];
  const minuteMs = Date.parse(`${day}T${time}Z`);
  // V8 reads 30 February as 2 March.
  if (Number.isNaN(minuteMs) || !new Date(minuteMs).toISOString().startsWith(day))
    throw malformed(`${what} is ${shown(text)}; it must be an RFC 3339 instant such as 2026-01-31T09:30:00Z`);
  if (zone === undefined)
    throw malformed(`${what} is ${shown(text)}, which names no time zone; an instant ends in Z or in an offset such as +01:00`);
  const [, sign = '', hours = '0', minutes = '0'] = /([+-])(\d{2}):?(\d{2})?/.exec(zone) ?? [];
  const utcMinuteMs = minuteMs - Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  // A leap second ends a day of UTC, and counts as the second after it.
  if (seconds === '60' && (utcMinuteMs + 60_000) % 86_400_000 !== 0) throw malformed(`${what} is ${shown(text)}, which is no leap second`);
  return checked(Math.max(utcMinuteMs + millisecondsOf(seconds, fraction), earliestMs), text);
}

const duration = /^P(?=\d|T\d)(?:(\d{1,9})W)?(?:(\d{1,9})D)?(?:T(?=\d)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12})(?:[.,](\d{1,9}))?S)?)?$/i;

/** A duration of ISO 8601, where a day has 24 hours. Months and years differ, and are none. */
function durationMs(text: string): number | undefined {
  const parts = duration.exec(text);
  if (!parts) return undefined;
  const [, weeks = 0, days = 0, hours = 0, minutes = 0, seconds = '0', fraction = ''] = parts;
  return (((Number(weeks) * 7 + Number(days)) * 24 + Number(hours)) * 60 + Number(minutes)) * 60_000 + millisecondsOf(seconds, fraction);
}

/** Rounded up, so that nothing is early. */
const millisecondsOf = (seconds: string, fraction: string): number =>
  Number(seconds) * 1_000 + Number(fraction.slice(0, 3).padEnd(3, '0')) + (/[1-9]/.test(fraction.slice(3)) ? 1 : 0);

function checked(dueAtMs: number, text: string): number {
  if (dueAtMs > latestMs) throw malformed(`the due time ${shown(text)} lies after the year 9999`);
  return dueAtMs;
}

const shown = (text: string): string => JSON.stringify(text.slice(0, 40));
