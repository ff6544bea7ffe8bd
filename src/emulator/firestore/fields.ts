import type { FieldPath } from './paths.ts';
import { type Fields, mapOf, type Value } from './values.ts';

/** Reads own properties only, because a user's field may have a name such as `constructor`. */
function own(fields: Fields, name: string): Value | undefined {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

export function fieldAt(fields: Fields, path: FieldPath): Value | undefined {
  let value: Value | undefined;
  let inner: Fields | undefined = fields;
  for (const segment of path) {
    value = inner && own(inner, segment);
    inner = value?.valueType === 'mapValue' ? value.mapValue.fields : undefined;
  }
  return value;
}

/**
 * Returns a copy of the fields with the value set at a path; `undefined` removes the field. Setting
 * a value replaces any non-map value along the path with a map.
 */
export function withField(fields: Fields, path: FieldPath, value: Value | undefined): Fields {
  const [name = '', ...rest] = path;
  if (rest.length === 0) {
    if (value) return { ...fields, [name]: value };
    const { [name]: _taken, ...kept } = fields;
    return kept;
  }
  const child = own(fields, name);
  if (child?.valueType === 'mapValue')
    return { ...fields, [name]: mapOf(withField(child.mapValue.fields, rest, value)) };
  return value ? { ...fields, [name]: mapOf(withField({}, rest, value)) } : fields;
}

/** Returns a copy that contains only the fields at these paths. */
export function projected(fields: Fields, paths: readonly FieldPath[]): Fields {
  let picked: Fields = {};
  for (const path of paths) {
    const value = fieldAt(fields, path);
    if (value) picked = withField(picked, path, value);
  }
  return picked;
}
