const subjects = new WeakMap<object, Uint8Array>();

/**
 * Records which message of a call an error is about, so that the error of a list can name its
 * position.
 * @param subject the message's `data`, which is the same object in all copies of the message
 */
export function withSubject<E extends Error>(error: E, subject: Uint8Array): E {
  subjects.set(error, subject);
  return error;
}

export const subjectOf = (error: unknown): Uint8Array | undefined => subjects.get(Object(error));
