const macros: ReadonlyMap<string, string> = new Map([
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
  ['@monthly', '0 0 1 * *'],
  ['@weekly', '0 0 * * 0'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@hourly', '0 * * * *'],
]);

/** The maximum value of each field: second, minute, hour, day, month and weekday. */
const highest = [59, 59, 23, 31, 12, 6];

/**
 * Normalizes the syntax of other schedulers: macros such as `@daily`, a step from a start value
 * (`7/30` is `7-59/30`), and a wildcard year field. The normalized form is stored, because older
 * versions can read no other. Any other pattern is returned unchanged.
 */
export function standardCron(pattern: string): string {
  if (typeof pattern !== 'string') return pattern;
  const macro = macros.get(pattern.trim().toLowerCase());
  if (macro) return macro;
  const given = pattern.trim().split(/\s+/);
  const fields =
    given.length === 7 && (given[6] === '*' || given[6] === '?') ? given.slice(0, 6) : given;
  if (fields.length !== 5 && fields.length !== 6) return pattern;
  const standard = fields
    .map((field, index) =>
      field.replace(/(?<=^|,)(\d+|[a-z]{3})\//gi, `$1-${highest.at(index - fields.length)}/`),
    )
    .join(' ');
  return standard === given.join(' ') ? pattern : standard;
}

const months = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const weekdays = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

const numberOf = (value: string): number =>
  weekdays.includes(value) ? weekdays.indexOf(value) : months.indexOf(value) + 1 || Number(value);

/**
 * Spells out the forms on which cron parsers disagree, so that a stored pattern keeps its meaning:
 * `SUN-SUN` is the whole week, a list that begins with `*` counts as set unless it only adds `L`,
 * and a range ends at its last step (`1-60/2` is `1-59/2`).
 */
export const explicitCron = (standard: string): string =>
  standard
    .toLowerCase()
    .replaceAll('sun-sun', '0-7')
    .replace(/(?<=\s)(l,)*[*?](,l)*(?=\s+\S)/g, '*')
    .replace(/(?<=^|[\s+])[*?],/g, '*/1,')
    .replace(/(\d+|[a-z]{3})-(\d+)\/(\d+)/g, (range, start: string, end, step) => {
      const beyond = (Number(end) - numberOf(start)) % Number(step);
      return beyond > 0 ? `${start}-${Number(end) - beyond}/${step}` : range;
    });
