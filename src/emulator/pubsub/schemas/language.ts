/** A language of schemas. Each function throws an Error that says what is wrong. */
export type Language<Parsed> = {
  parse(definition: string): Parsed;
  checkJson(schema: Parsed, text: string): void;
  checkBinary(schema: Parsed, data: Buffer): void;
  checkRevision(before: Parsed, next: Parsed): void;
};

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const misfit = (path: string, value: unknown, wanted: string): Error =>
  new Error(
    `${path} is ${JSON.stringify(value)?.slice(0, 100) ?? 'missing'}; it must be ${wanted}`,
  );
