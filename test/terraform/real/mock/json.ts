/** The body of a request or a response. */
export interface Json {
  readonly [field: string]: unknown;
}

const isObject = (value: unknown): value is Json =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const objectOf = (value: unknown): Json => (isObject(value) ? value : {});
export const objectsOf = (value: unknown): readonly Json[] =>
  Array.isArray(value) ? value.map(objectOf) : [];

const isDefault = (value: unknown): boolean => (Array.isArray(value) ? value.length === 0 : !value);

/** These fields are maps, which keep an entry with an empty value. */
const maps = /^(environmentVariables|envVariables|labels|userLabels)$/;

/** Google's responses omit a field that has its default value. */
export const withoutDefaults = (object: Json): Json =>
  Object.fromEntries(
    Object.entries(object)
      .filter(([, value]) => !isDefault(value))
      .map(([field, value]) => [field, maps.test(field) ? value : nested(value)]),
  );

function nested(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(nested);
  return isObject(value) ? withoutDefaults(value) : value;
}
