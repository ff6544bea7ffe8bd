import type { SchemaIssue } from './standard-schema.ts';

const maxLength = 200;
/** Shorter data, such as the number 0, would mask the limits in a reason. */
const shortestMasked = 3;

/** How the libraries end a message with the value. The name of a type may stay. */
const quotingEnds = [
  // Zod 3 and Valibot
  /(?:[,:]| but) received (?!(?:undefined|null|string|number|bigint|boolean|object|array)$).*/is,
  // Zod
  /(?<=^Unrecognized key[^:]{0,20}):.*/s,
  // ArkType
  / \(was (?!(?:missing|null|boolean|an? (?:string|number|bigint|object))\)$).*/s,
  // Effect and Yup
  /, (?:actual|got|but the final value was)\b.*/s,
];

/** How the libraries begin to list the allowed values. */
const expectation = /\b(?:expected|must be)\b/i;
const quotedText = /"([^"]*)"|'([^']*)'/g;

/** What belongs to a schema, and so is not data. */
export type Declared = {
  /** Whether a property has this name. */
  isName(name: string): boolean;
  /** The strings in its definition, such as the values of an enum. */
  readonly texts: ReadonlySet<unknown>;
};

/**
 * A validator's message without the data that it quotes, because the error may be logged.
 */
export function reasonOf(issue: SchemaIssue, value: unknown, { isName, texts }: Declared): string {
  // ArkType's `message` repeats the path.
  const message = String(Object(issue).problem ?? issue.message ?? '');
  const text = quotingEnds.reduce((rest, end) => rest.replace(end, ''), message);
  const lowerCase = text.toLowerCase();
  const isMasked = new Uint8Array(Math.min(text.length, maxLength));
  for (const data of dataIn(value, isName))
    for (const form of [data, JSON.stringify(data).slice(1, -1)]) {
      const quoted = form.trim().toLowerCase();
      if (quoted.length < shortestMasked) continue;
      for (
        let at = lowerCase.indexOf(quoted);
        at >= 0 && at < maxLength;
        at = lowerCase.indexOf(quoted, at + 1)
      )
        isMasked.fill(1, at, at + quoted.length);
    }
  // An allowed value resembles the data exactly when that is misspelled.
  const expectedAt = text.search(expectation);
  for (const { 0: whole, 1: double, 2: single, index } of text.matchAll(quotedText))
    if (expectedAt >= 0 && index > expectedAt && texts.has(double ?? single))
      isMasked.fill(0, index, index + whole.length);
  return Array.from(isMasked, (masked, at) => (masked ? '…' : text[at]))
    .join('')
    .replace(/…+/g, '…')
    .replace(/\s*\p{Cc}\s*/gu, ' ')
    .toWellFormed();
}

/** The strings, numbers and undeclared property names of a JSON value. */
function* dataIn(value: unknown, isDeclared: (name: string) => boolean): Generator<string> {
  const nodes = new Set([value]);
  for (const node of nodes) {
    if (['string', 'number', 'bigint'].includes(typeof node)) yield String(node);
    else
      for (const [name, child] of Object.entries(node ?? {})) {
        nodes.add(child);
        if (!Array.isArray(node) && !isDeclared(name)) nodes.add(name);
      }
  }
}
