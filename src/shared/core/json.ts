/**
 * `JSON.parse` needs about 100 bytes of memory for each open level, so one message of 10 MB could
 * end the process. This limit is far above what `JSON.stringify` can write.
 */
export const maxJsonLevels = 100_000;

/** Counts the levels of arrays and objects without parsing. The text need not be valid JSON. */
export function isNestedDeeper(text: string, levels: number): boolean {
  if (text.length <= levels) return false;
  let depth = 0;
  for (let at = 0; at < text.length && depth <= levels; at++) {
    const character = text[at];
    if (character === '"') at = endOfString(text, at);
    else if (character === '[' || character === '{') depth++;
    else if (character === ']' || character === '}') depth--;
  }
  return depth > levels;
}

function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}

/** `undefined` if the text is not valid JSON, or is nested too deeply. */
export function tryParseJson(text: string): unknown {
  try {
    return isNestedDeeper(text, maxJsonLevels) ? undefined : JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** As in JSON, neither `null` nor an array counts as an object. */
export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
