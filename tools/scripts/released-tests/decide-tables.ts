/** The members of an option, variable or flag that programs depend on. */
const promised = ['default', 'env', 'bare'];

const isTable = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** The options, variables, commands and flags that a table has lost, or whose default has changed. */
export function breaksInTable(path: string, released: unknown, current: unknown): string[] {
  if (!isTable(released)) return [];
  if (!isTable(current)) return [`${path} is gone.`];
  return Object.entries(released).flatMap(([key, value]) => {
    if (isTable(value)) return breaksInTable(`${path}.${key}`, value, current[key]);
    const [before, now] = [value, current[key]].map((each) => JSON.stringify(each));
    return promised.includes(key) && before !== now
      ? [`${path}.${key} was ${before}, and is ${now}.`]
      : [];
  });
}
