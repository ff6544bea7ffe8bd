import { expect, test } from 'vitest';
import { nextRelayAtMs } from '../../../src/runtime/background/background.ts';

test('a message that moves from its counter to the outbox between reads gets a wake-up', async () => {
  let place = 'counter';
  const reading = (asked: string) =>
    async function* () {
      const isThere = place === asked;
      place = 'outbox';
      if (isThere) yield 's';
    };
  const streams = { dueCounters: reading('counter'), dueStreams: reading('outbox') };
  expect(await nextRelayAtMs(streams as never, 0)).toBeGreaterThan(0);
});
