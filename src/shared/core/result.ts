/** What a handler returned or threw. */
export type Result = PromiseSettledResult<unknown>;

export const resultOf = async (work: () => Promise<unknown>): Promise<Result> => (await Promise.allSettled([work()]))[0];

/** Returns or throws what the handler did. */
export const replayed = (result: Result): Promise<unknown> =>
  result.status === 'fulfilled' ? Promise.resolve(result.value) : Promise.reject(result.reason);
