/** A value that is opened at its first use. After a failure the next use opens it again. */
export type Lazy<T> = (() => Promise<T>) & {
  /** The value, if it was asked for and could be opened. Opens nothing. */
  opened(): Promise<T | undefined>;
  /** The value, if it is open already. */
  current(): T | undefined;
};

export function lazy<T>(open: () => Promise<T>): Lazy<T> {
  let opening: Promise<T> | undefined;
  let current: T | undefined;
  const get = () => {
    opening ??= open().then(
      (value) => {
        current = value;
        return value;
      },
      (error: unknown) => {
        opening = undefined;
        throw error;
      },
    );
    return opening;
  };
  return Object.assign(get, {
    opened: async () => opening?.catch(() => undefined),
    current: () => current,
  });
}

/** Remembers the result for each list of arguments. */
export function memoized<Given extends readonly (string | number)[], T>(
  find: (...given: Given) => T,
): (...given: Given) => T {
  const known = new Map<unknown, T>();
  return (...given) => {
    const key = given.length <= 1 ? given[0] : JSON.stringify(given);
    if (!known.has(key)) known.set(key, find(...given));
    return known.get(key) as T;
  };
}
