import { expect, test, vi } from 'vitest';
import { silentLog } from '../../../src/testing/doubles.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connectedAnew, emulator, waitingKeys } = connections();

test('a due message that a transaction has locked holds back no other message', async () => {
  const { CLOUD_TASKS_EMULATOR_HOST: _, ...env } = emulator().env;
  const warn = vi.fn();
  const ptk = await connectedAnew({
    emulator: { ...emulator(), env } as never,
    log: { ...silentLog, warn },
  });
  await createSubscription(ptk, 'calls');
  await ptk.publish('calls', [
    { id: 'locked', key: 'locked', text: 'a', delayMs: 2_000 },
    { key: 'other', text: 'a', delayMs: 3_000 },
  ]);
  await ptk.transaction(async (transaction) => {
    expect(await ptk.delays.cancel('locked', { transaction })).toBe('cancelled');
    await vi.waitUntil(() => waitingKeys('calls').length > 0, { timeout: hangMs });
    // The claim of the locked message has not timed out.
    expect(warn).not.toHaveBeenCalled();
  });
  await ptk.settled();
  expect(waitingKeys('calls')).toEqual(['other']);
});
