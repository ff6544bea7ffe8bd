const cleanUps = new Set<() => void>();

function cleanUpAll(): void {
  for (const cleanUp of cleanUps) cleanUp();
}

/** Vitest ends its workers with SIGTERM, for which Node emits no `exit` event. */
function onSigterm(): void {
  const isHandledElsewhere = process.listenerCount('SIGTERM') > 1;
  if (isHandledElsewhere) return;
  cleanUpAll();
  process.off('SIGTERM', onSigterm).kill(process.pid, 'SIGTERM');
}

/**
 * Runs a synchronous function when this process exits or is terminated.
 * @returns a function that cancels the clean-up
 */
export function onExit(cleanUp: () => void): () => void {
  if (cleanUps.size === 0) process.on('exit', cleanUpAll).prependListener('SIGTERM', onSigterm);
  cleanUps.add(cleanUp);
  return () => {
    cleanUps.delete(cleanUp);
    if (cleanUps.size === 0) process.off('exit', cleanUpAll).off('SIGTERM', onSigterm);
  };
}
