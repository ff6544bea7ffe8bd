import { invalidArgument } from '../core/grpc.ts';
import { numericIdOf } from './numeric-ids.ts';
import { compareText } from './text-order.ts';

/** The segments of a field path: `` a.`b.c` `` is `['a', 'b.c']`. */
export type FieldPath = readonly string[];

/** The special field path that refers to the document's name. */
export const nameField = '__name__';

const databasePattern = /^projects\/[^/]+\/databases\/[^/]+$/;
const parentPattern = /^(projects\/[^/]+\/databases\/[^/]+)\/documents(?:\/|$)/;
const reservedPattern = /^__.*__$/s;
const nameLimitBytes = 1_500;

export function checkDatabase(name: string): string {
  if (!databasePattern.test(name))
    throw invalidArgument(`"${name}" is not a database: projects/{project}/databases/{database}`);
  return name;
}

/** The database of a document or of the parent of a collection. */
export function databaseOf(resource: string): string {
  const database = parentPattern.exec(resource)?.[1];
  if (!database)
    throw invalidArgument(
      `"${resource}" is not below projects/{project}/databases/{database}/documents`,
    );
  return database;
}

export function rootOf(database: string): string {
  return `${database}/documents`;
}

/** Throws unless `name` is a valid document name in this database. */
export function checkDocument(database: string, name: string, checkEach = checkId): void {
  const root = `${rootOf(database)}/`;
  if (!name.startsWith(root))
    throw invalidArgument(`document name "${name}" is not below "${root}"`);
  const segments = name.slice(root.length).split('/');
  if (segments.length % 2 === 1)
    throw invalidArgument(`document name "${name}" lacks a document id`);
  segments.forEach((segment, index) => {
    const isNumeric = index % 2 === 1 && segment[0] === '_' && numericIdOf(segment) !== undefined;
    if (!isNumeric) checkEach(segment, name);
  });
}

/** Throws unless `parent` is this database's document root or a valid document name in it. */
export function checkParent(database: string, parent: string): void {
  if (parent !== rootOf(database)) checkDocument(database, parent);
}

/**
 * Validates a reference value. Its ids have no length limit, because a reference in a cursor only
 * marks a position.
 */
export function checkReference(name: string): void {
  checkDocument(databaseOf(name), name, checkSpelling);
}

export function checkId(id: string, within: string): void {
  checkSpelling(id, within);
  checkBytes('an id', id);
}

function checkSpelling(id: string, within: string): void {
  if (id === '' || id === '.' || id === '..' || id.includes('/') || reservedPattern.test(id)) {
    throw invalidArgument(`"${id}" is not a valid id in "${within}"`);
  }
}

export function checkFieldName(name: string): void {
  if (name === '' || reservedPattern.test(name))
    throw invalidArgument(`field name "${name}" is empty or reserved`);
  checkBytes('a field name', name);
}

/** Checks the length limit, which is the same for ids and field names. */
function checkBytes(what: string, text: string): void {
  if (text.length <= nameLimitBytes / 3) return;
  const bytes = Buffer.byteLength(text);
  if (bytes > nameLimitBytes)
    throw invalidArgument(
      `${what} takes ${bytes} bytes, above the ${nameLimitBytes} allowed: "${text.slice(0, 100)}…"`,
    );
}

/** The name without its last segment: the collection of a document, the parent of a collection. */
export function parentOf(name: string): string {
  return name.slice(0, name.lastIndexOf('/'));
}

export function idOf(name: string): string {
  return name.slice(name.lastIndexOf('/') + 1);
}

const segmentPattern = /(?:`((?:[^`\\]|\\.)+)`|([A-Za-z_][A-Za-z_0-9]*))(\.|$)/sy;

export function parseFieldPath(text: string): FieldPath {
  const segments: string[] = [];
  segmentPattern.lastIndex = 0;
  for (let more = true; more;) {
    const match = segmentPattern.exec(text);
    if (!match) throw invalidArgument(`"${text}" is not a field path`);
    const [, quoted, simple, end] = match;
    segments.push(quoted === undefined ? (simple ?? '') : quoted.replace(/\\(.)/gs, '$1'));
    more = end === '.';
  }
  return segments;
}

/**
 * Parses a field path for a write or a projection. Reserved names such as `__name__` are rejected.
 */
export function parseStoredPath(text: string): FieldPath {
  const path = parseFieldPath(text);
  for (const segment of path) {
    if (reservedPattern.test(segment)) throw invalidArgument(`field name "${segment}" is reserved`);
    checkBytes('a field name', segment);
  }
  return path;
}

/**
 * Parses a field path for a query, which may also use `__type__`, the field that marks a vector.
 */
export function parseQueriedPath(text: string): FieldPath {
  const path = parseFieldPath(text);
  for (const segment of path) if (segment !== '__type__') checkFieldName(segment);
  return path;
}

/** Normalizes a field path, keeping backticks only around segments that need them. */
export function canonicalPath(text: string): string {
  if (!text.includes('`')) return text;
  const spelled = (segment: string) =>
    /^[A-Za-z_]\w*$/.test(segment) ? segment : `\`${segment.replace(/[`\\]/g, '\\$&')}\``;
  return parseFieldPath(text).map(spelled).join('.');
}

/** Compares field paths segment by segment, ignoring backtick quoting. */
export function comparePaths(left: string, right: string): number {
  return compareText(parseFieldPath(left).join('\u0000'), parseFieldPath(right).join('\u0000'));
}

/** The distinct ids that directly follow `path` in the given descendant names. */
export function idsBelow(path: string, names: readonly string[]): string[] {
  return [...new Set(names.map((name) => name.slice(path.length + 1).split('/', 1)[0] ?? ''))];
}
