/**
 * Starts the publish calls of each topic in the order in which they were made, even if the messages
 * of some are still being validated.
 * @returns a function that queues a call immediately; a call whose messages are ready starts
 * synchronously unless an earlier one waits
 */
export function createStartOrder() {
  const lastOf = new Map<string, Promise<unknown>>();

  return <Messages, Result>(
    topic: string,
    messages: Messages | Promise<Messages>,
    start: (messages: Messages) => Promise<Result>,
  ) => {
    const earlier = lastOf.get(topic);
    if (!earlier && !(messages instanceof Promise)) return start(messages);
    // The result is wrapped, so that the next call waits for this one's start and not for its end.
    const started = Promise.allSettled([messages, earlier]).then(([given]) => ({
      result: given.status === 'fulfilled' ? start(given.value) : Promise.reject(given.reason),
    }));
    lastOf.set(topic, started);
    return started
      .finally(() => lastOf.get(topic) === started && lastOf.delete(topic))
      .then(({ result }) => result);
  };
}
