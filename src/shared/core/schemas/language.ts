import { isUtf8 } from 'node:buffer';
import { isNestedDeeper, maxJsonLevels } from '../json.ts';

/** A schema language. Each function throws an Error that says what is wrong. */
export type Language<Parsed> = {
  parse(definition: string): Parsed;
  checkJson(schema: Parsed, text: string): void;
  checkBinary(schema: Parsed, data: Buffer): void;
  checkRevision(before: Parsed, next: Parsed): void;
};

export function checkMessage<Parsed>(
  language: Language<Parsed>,
  schema: Parsed,
  encoding: string,
  data: Buffer,
): void {
  if (encoding !== 'JSON') {
    language.checkBinary(schema, data);
    return;
  }
  if (!isUtf8(data)) throw new Error('the data is not UTF-8');
  const text = data.toString();
  if (isNestedDeeper(text, maxJsonLevels))
    throw new Uncertain(`the data is nested deeper than ${maxJsonLevels} levels`);
  language.checkJson(schema, text);
}

export class Misfit extends Error {
  readonly withoutValue: string;
  constructor(path: string, value: unknown, wanted: string) {
    super(`${path} is ${JSON.stringify(value)?.slice(0, 100) ?? 'missing'}; it must be ${wanted}`);
    this.withoutValue = value === undefined ? this.message : `${path} must be ${wanted}`;
  }
}

/** A fault that some parsers of the language accept, and so Pub/Sub may too. */
export class Uncertain extends Error {}

/** Runs a check whose failure is uncertain if `isInDoubt` says so. */
export function doubting(isInDoubt: (error: Error) => boolean, check: () => unknown): void {
  try {
    check();
  } catch (error) {
    throw error instanceof Error && isInDoubt(error) ? new Uncertain(error.message) : error;
  }
}
