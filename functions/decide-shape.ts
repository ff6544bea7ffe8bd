/**
 * `JSON.parse` needs up to 100 bytes of memory for each value. A push has about 120: Pub/Sub's 100
 * attributes, those that Google's services add, and the fields of the envelope.
 */
const maxValues = 1_000;
/** Pub/Sub's 100 attributes have 768 kB if every character is escaped. */
const maxMetadataBytes = 4_000_000;

const [quote, backslash, comma, openObject, openArray] = Buffer.from('"\\,{[');
const dataName = Buffer.from('"data"');
/** JSON's whitespace, and the bytes of a byte order mark. */
const blanks = new Set(Buffer.from(' \t\r\n\uFEFF'));

/**
 * Checks a body without parsing it. It need not be valid JSON.
 * @returns the limit that it exceeds, if it is far beyond any push envelope of Pub/Sub
 */
export function exceededLimitOf(json: Buffer): string | undefined {
  const start = json.findIndex((byte) => !blanks.has(byte));
  if (json[start] !== openObject && json[start] !== openArray) return undefined;
  let [values, metadataBytes] = [0, 0];
  let isData = false;
  for (let at = start; at < json.length; at++) {
    const byte = json[at];
    if (byte === quote) {
      const end = endOfString(json, at);
      if (!isData) metadataBytes += end - at;
      if (metadataBytes > maxMetadataBytes)
        return `the push has more than ${maxMetadataBytes} bytes of text outside its data; Pub/Sub allows 100 attributes of 1024 bytes`;
      isData = end - at < dataName.length && dataName.equals(json.subarray(at, end + 1));
      at = end;
    } else if (byte === comma || byte === openObject || byte === openArray) {
      isData = false;
      if (++values > maxValues)
        return `the push has more than ${maxValues} JSON values; Pub/Sub sends one message with up to 100 attributes`;
    }
  }
  return undefined;
}

function endOfString(json: Buffer, start: number): number {
  const first = json.indexOf('"', start + 1);
  if (first === -1) return json.length;
  if (json[first - 1] !== backslash) return first;
  let at = start + 1;
  while (at < json.length && json[at] !== quote) at += json[at] === backslash ? 2 : 1;
  return at;
}
