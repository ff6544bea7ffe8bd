import { attempted } from '../../shared/core/errors.ts';
import { type Declared, reasonOf } from './schema-reasons.ts';
import type { SchemaIssue, StandardSchema } from './standard-schema.ts';

// Reports where a value violates a schema without quoting the value. A path may quote the value: the
// keys of a record, and unexpected keys, are data. So a path shows only names that the schema itself
// declares.

const maxPaths = 5;
const maxSegments = 12;

export type Invalid = {
  /** The paths of the issues, such as `$.items[2].price, $.balances.*`. */
  readonly paths: string;
  /**
   * Adds the first reason to each path: `$.total (must be a number)`. Only publishers get the
   * reasons.
   */
  explain(): string;
};

export function describeIssues(
  schema: StandardSchema,
  issues: readonly SchemaIssue[],
  value: unknown,
): Invalid {
  const declared = declarations.getOrInsertComputed(schema, declaredBy);
  const byPath = [...Map.groupBy(issues, ({ path = [] }) => pathOf(path, value, declared.isName))];
  const listed = byPath.slice(0, maxPaths);
  const more = byPath.length > maxPaths ? ` and ${byPath.length - maxPaths} more` : '';
  const listOf = (texts: readonly string[]): string => `${texts.join(', ') || '$'}${more}`;
  return {
    paths: listOf(listed.map(([path]) => path)),
    explain: () =>
      listOf(
        listed.map(([path, [issue]]) => {
          const reason = issue && reasonOf(issue, value, declared);
          return reason ? `${path} (${reason})` : path;
        }),
      ),
  };
}

function pathOf(path: NonNullable<SchemaIssue['path']>, value: unknown, isShown: NameTest): string {
  let text = '$';
  let parent = value;
  for (const segment of [...path].slice(0, maxSegments)) {
    const key = typeof segment === 'object' ? segment.key : segment;
    // A number that is the key of a record may be an account number.
    if (Array.isArray(parent) && typeof key === 'number') text += `[${key}]`;
    else if (typeof key !== 'string' || !isShown(key)) text += '.*';
    else text += /^[a-z_$][\w$]*$/i.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
    parent = Reflect.get(Object(parent), key);
  }
  return text;
}

type NameTest = (name: string) => boolean;

const declarations = new WeakMap<StandardSchema, Declared>();

/**
 * For a schema that does not reveal its names: a short word in camel or snake case, which rules out
 * ids, numbers and addresses.
 */
const looksLikeField: NameTest = (name) => /^[a-z][a-zA-Z_]{0,31}$/.test(name);

function declaredBy(schema: StandardSchema): Declared {
  const definitions = definitionsOf(schema);
  const { names, texts } = contentsOf(definitions);
  return { isName: definitions.length === 0 ? looksLikeField : (name) => names.has(name), texts };
}

/**
 * Standard Schema has no reflection. These are the libraries' own descriptions of a schema, and its
 * Standard JSON Schema.
 */
function definitionsOf(schema: object): unknown[] {
  const { '~standard': standard, _zod: zod4, _def: zod3, json } = Object(schema);
  if (standard.vendor === 'zod') return [zod4?.def ?? zod3];
  if (standard.vendor === 'valibot') return [{ ...schema, '~standard': undefined }];
  // ArkType's `json` omits recursive types, and its JSON Schema what comes after a transformation.
  const libraryOptions =
    standard.vendor === 'arktype' ? { fallback: ({ base }: { base: unknown }) => base } : undefined;
  // Names that cannot be read stay hidden.
  const jsonSchema = attempted(() =>
    standard.jsonSchema.input({ target: 'draft-2020-12', libraryOptions }),
  );
  if (standard.vendor === 'arktype') return [json, jsonSchema];
  return jsonSchema ? [jsonSchema] : [];
}

/** A recursive schema may create new objects at each level. */
const maxNodes = 20_000;

/**
 * The property names in definitions: the keys of Zod's `shape`, Valibot's `entries` and JSON
 * Schema's `properties`, and ArkType's `key`. `texts` are all strings among their values.
 */
function contentsOf(definitions: readonly unknown[]) {
  const names = new Set<string>();
  const nodes = new Set(definitions);
  for (const node of nodes) {
    if (nodes.size > maxNodes) break;
    if (Object(node) !== node) continue;
    for (const child of attempted(() => childrenOf(Object(node), names)) ?? []) nodes.add(child);
  }
  return { names, texts: new Set(nodes.values().filter((node) => typeof node === 'string')) };
}

/** Adds the names that a node declares. @returns what it contains */
function childrenOf(node: Readonly<Record<string, unknown>>, names: Set<string>): unknown[] {
  if (node['~standard']) return definitionsOf(node);
  const { key, shape, entries, properties, getter } = node;
  if (typeof key === 'string') names.add(key);
  // Zod 3's `shape` is a function, and so is the `getter` of a lazy schema.
  const fields = [typeof shape === 'function' ? shape() : shape, entries, properties].filter(
    (one) => typeof one === 'object' && one !== null,
  );
  for (const name of fields.flatMap(Object.keys)) names.add(name);
  const others = Object.values(node).filter((child) => !fields.includes(child));
  return [
    ...fields.flatMap(Object.values),
    ...others,
    typeof getter === 'function' ? attempted(() => getter()) : undefined,
  ];
}
