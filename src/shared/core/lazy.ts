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
  return Object.assign(get, { opened: async () => opening?.catch(() => undefined), current: () => current });
}
