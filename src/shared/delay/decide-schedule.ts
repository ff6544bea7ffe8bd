import { attempted, invalid, malformed } from '../core/errors.ts';

const weekdayNames = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];

/** The numbers after `#` and `/` are counts. */
const weekdayNumber = /(?<![#/\d])\d+/g;

/** Replaces the weekday numbers of EventBridge and Quartz, in which Sunday is 1, by names. */
const withWeekdayNames = (field: string): string =>
  field.replace(weekdayNumber, (digits) => weekdayNames[Number(digits) - 1] ?? digits);

/**
 * EventBridge's fields are minute, hour, day, month, weekday and year, with `?` as either the day or
 * the weekday. Read with seconds in front, that `?` is the hour or the month.
 */
function eventBridgeFaultOf(fields: readonly string[]): string | undefined {
  const [minute, hour, day, month, weekday = '', year] = fields;
  if (fields.length !== 6 || !year?.startsWith('*') || (day === '?') === (weekday === '?'))
    return undefined;
  const meant = [minute, hour, day, month, withWeekdayNames(weekday)].join(' ').replace('?', '*');
  return `the cron pattern "${fields.join(' ')}" looks like EventBridge's, but six fields begin with seconds here, and have no year; for EventBridge's times, write "${meant}". If the first field is seconds, write * in place of ?`;
}

/** Quartz has seconds in front, and requires `?` as the day beside a weekday. */
function quartzFaultOf(fields: readonly string[]): string | undefined {
  const [second, minute, hour, day, month, weekday = ''] = fields;
  const numbers = weekday.match(weekdayNumber)?.map(Number) ?? [];
  const isEveryDay = weekday === '1-7' || weekday === '1,2,3,4,5,6,7';
  // Quartz has no weekday 0.
  if (day !== '?' || numbers.length === 0 || numbers.includes(0) || isEveryDay) return undefined;
  const meant = [second, minute, hour, day, month, withWeekdayNames(weekday)].join(' ');
  return `the cron pattern "${fields.join(' ')}" looks like Quartz's, in which 1 is Sunday, but 1 is Monday here; write the weekdays as names, which for Quartz's days gives "${meant}"`;
}

/**
 * The names of three letters that mean what they say. `Intl` also accepts Java's old aliases, such as
 * `BST` for Bangladesh, and reads `EST` and `MST` without daylight saving time.
 */
const unambiguousName = /^(?:CET|EET|GMT|HST|MET|PRC|ROC|ROK|UCT|UTC|WET)$/i;

/** `undefined` for a name that only a custom calendar knows. */
function resolvedZoneOf(timeZone: string): string | undefined {
  return attempted(() => new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone);
}

function zoneFaultOf(timeZone: string): string | undefined {
  const isAlias = /^[a-z]{3}$/i.test(timeZone) && !unambiguousName.test(timeZone);
  const zone = isAlias ? resolvedZoneOf(timeZone) : undefined;
  return (
    zone &&
    `the time zone "${timeZone}" is an abbreviation, which would be read as ${zone}; write the IANA name of the zone that you mean, in the form Area/City`
  );
}

/** The options that choose the times, by precedence, each with the option that it can have beside it. */
const timeOptions = { everyMs: 'at', cron: 'timeZone', inMs: undefined, at: undefined };

/**
 * Refuses a schedule that may run at other times than its author meant. It is only for calls: a stored
 * schedule keeps its meaning.
 * @throws INVALID_SETTINGS for an option that another overrides; MALFORMED_MESSAGE for the pattern or
 * the zone
 */
export function checkSchedule(schedule: Readonly<Record<string, unknown>>): void {
  const isSet = (option: string) => schedule[option] !== undefined;
  const [kind, companion] = Object.entries(timeOptions).find(([option]) => isSet(option)) ?? [];
  const surplus = [...Object.keys(timeOptions), 'timeZone'].find(
    (option) => isSet(option) && option !== kind && option !== companion,
  );
  if (kind && surplus)
    throw invalid(`delays.schedule: ${surplus} does not work with ${kind}; remove one of them`);
  if (kind !== 'cron') return;
  const fields = String(schedule.cron).trim().split(/\s+/);
  const fault =
    eventBridgeFaultOf(fields) ?? quartzFaultOf(fields) ?? zoneFaultOf(String(schedule.timeZone));
  if (fault) throw malformed(fault);
}
