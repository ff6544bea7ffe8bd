/** A `google.protobuf.Timestamp` in its wire format. */
export type Timestamp = { readonly seconds: string; readonly nanos: number };

/**
 * Converts whole microseconds since 1970, Firestore's precision, to a timestamp. A double holds
 * such values exactly until the year 2255.
 */
export function timestampOf(atMicros: number): Timestamp {
  const seconds = Math.floor(atMicros / 1_000_000);
  return { seconds: String(seconds), nanos: (atMicros - seconds * 1_000_000) * 1_000 };
}

/** Converts a timestamp to microseconds since 1970, rounding down. */
export function microsOf(timestamp: Timestamp): number {
  return Number(timestamp.seconds) * 1_000_000 + Math.floor(timestamp.nanos / 1_000);
}

export const msOf = ({ seconds, nanos }: Timestamp): number =>
  Number(seconds) * 1_000 + nanos / 1_000_000;
