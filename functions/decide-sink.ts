import { backOffAfter, defaultBackOff } from '../src/shared/core/retry-policy.ts';

export type ResponseHeaders = Pick<Headers, 'get'>;

/**
 * Whether a sink's response rejects the message permanently. Only 422 does, because a bad deploy of
 * the sink can answer 400 or 405 to every message, which would break their order.
 */
export const isRefusal = (status: number, headers: ResponseHeaders): boolean =>
  status === 422 && headers.get('retry-after') === null;

/** A whole stream waits behind its message, so one response must not stop it for days. */
const longestDelayMs = 3_600_000;

/**
 * The delay that a response's `Retry-After` asks for; `undefined` if it asks for none or is
 * invalid. The delay may replace the ordinary back-off, so it grows with the attempts too: a sink
 * that always asks for two seconds must not be called every two seconds for days.
 */
export function retryDelayOf(
  headers: ResponseHeaders,
  attempt: number,
  nowMs: number,
): number | undefined {
  const value = headers.get('retry-after') ?? '';
  // A server and its proxy may both set the header.
  const [, seconds] = /^(\d+(?:\.\d+)?)(?:\s*,|$)/.exec(value) ?? [];
  // A date is by the sink's clock, which may differ from this one.
  const askedMs = seconds
    ? Number(seconds) * 1_000
    : instantOf(value) - (instantOf(headers.get('date') ?? '') || nowMs);
  if (!(askedMs > 0)) return undefined;
  const backOffMs = backOffAfter(defaultBackOff, attempt, 0);
  return Math.ceil(Math.min(Math.max(askedMs, backOffMs), longestDelayMs));
}

/**
 * Parses the three forms of an HTTP date, and RFC 3339; NaN for anything else. `Date.parse` alone
 * finds a date in almost any text with a number, and takes one without a zone as local time.
 */
function instantOf(text: string): number {
  const [date, zone] =
    /^[\w ,-]+[ T]\d\d:\d\d:\d\d(?:\.\d+| \d{4})?( ?(?:GMT|UTC|Z|[+-]\d\d:?\d\d))?(?=,|$)/.exec(
      text,
    ) ?? [];
  return date === undefined ? Number.NaN : Date.parse(zone ? date : `${date} GMT`);
}
