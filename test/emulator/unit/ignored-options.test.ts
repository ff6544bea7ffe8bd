import { expect, test } from 'vitest';
import { startEmulator } from '../../../src/entry/emulator.ts';

test.each([
  [{ prodution: true }, 'Did you mean production?'],
  [{ queues: [] }, 'startEmulator has no option queues'],
  [{ firestore: { strict: true } }, 'It belongs at the top level, { strict }'],
  [{ indexes: {} }, 'It belongs at firestore.indexes'],
  [{ ports: { pubSub: 8085 } }, 'Did you mean pubsub?'],
  [{ ports: 8085 }, 'ports is 8085; it must be an object'],
  [{ firestore: { rules: '' } }, 'there are lockTimeoutMs, indexes'],
  [{ pubsub: { ordering: true } }, 'pubsub.ordering is true; it must be batch or strict'],
])('the options %j are refused', async (options, text) => {
  await expect(startEmulator(options as never)).rejects.toThrow(text);
});
