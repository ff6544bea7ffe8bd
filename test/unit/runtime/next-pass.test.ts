import { expect, test } from 'vitest';
import { createBackground } from '../../../src/runtime/background/background.ts';
import { manualSystem } from '../../support/manual-system.ts';

test('a message that a relay moves from its counter to the outbox between two reads still gets a wake-up', async () => {
  let place = 'counter';
  const reading = (asked: string) =>
    async function* () {
      const isThere = place === asked;
      place = 'outbox';
      if (isThere) yield 's';
    };
  const store = async () => ({
    streams: { dueCounters: reading('counter'), dueStreams: reading('outbox') },
    delayTransactions: { nowMs: () => 0, marks: async () => [] },
  });
  const context = { config: { platform: { cpu: 'requests' } }, system: manualSystem(), store };
  const background = createBackground(context as never, { nextStoredAtMs: async () => undefined } as never);
  expect(await background.nextPassAtMs()).toBeGreaterThan(0);
});
