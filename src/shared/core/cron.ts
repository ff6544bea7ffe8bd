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
