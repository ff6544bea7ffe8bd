/**
 * Checks a value from a file, a request or an option.
 * @throws Error with the path of the wrong value, and what is allowed there
 */
export type Schema = (value: unknown, path: string) => void;

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function shown(value: unknown): string {
  if (value === undefined) return 'missing';
  if (typeof value === 'string') return `the string ${JSON.stringify(value)}`;
  if (Array.isArray(value)) return 'an array';
  return isObject(value) ? 'an object' : String(value);
}

/** @param must completes "it must be …" */
export function rule(must: string, accepts: (value: unknown) => boolean): Schema {
  return (value, path) => {
    if (!accepts(value)) throw new Error(`${path} is ${shown(value)}; it must be ${must}`);
  };
}

export const oneOf = (...values: readonly unknown[]): Schema =>
  rule(`one of ${values.join(', ')}`, (value) => values.includes(value));

export const matching = (pattern: RegExp, must: string): Schema =>
  rule(must, (value) => typeof value === 'string' && pattern.test(value));

export const numeric = (must: string, accepts: (value: number) => boolean): Schema =>
  rule(must, (value) => typeof value === 'number' && accepts(value));

export function optional(schema: Schema): Schema {
  return (value, path) => value === undefined || schema(value, path);
}

export function listOf(item: Schema): Schema {
  return (value, path) => {
    rule('an array', Array.isArray)(value, path);
    for (const [index, one] of (value as unknown[]).entries()) item(one, `${path}[${index}]`);
  };
}

type ObjectRules = {
  /** Allows other fields. */
  readonly isOpen?: true;
  /** A rule across fields, which runs after each has been checked. */
  readonly problemIn?: (value: never) => string | false | undefined;
};

export function objectOf(fields: Record<string, Schema>, rules: ObjectRules = {}): Schema {
  const names = Object.keys(fields);
  return (value, path) => {
    rule(`an object { ${names.join(', ')} }`, isObject)(value, path);
    const unknown = Object.keys(Object(value)).find((name) => !names.includes(name));
    if (unknown !== undefined && !rules.isOpen)
      throw new Error(
        `${path} has the unknown field "${unknown}"; expected one of ${names.join(', ')}`,
      );
    for (const [name, field] of Object.entries(fields))
      field(Object(value)[name], `${path}.${name}`);
    const problem = rules.problemIn?.(value as never);
    if (problem) throw new Error(`${path}: ${problem}`);
  };
}
