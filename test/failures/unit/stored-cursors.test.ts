import { expect, test } from 'vitest';
import { letterStorePartsOf } from '../../../src/runtime/context/dead-letters.ts';
import { isDueInReplay } from '../../../src/shared/failures/dead-letters/decide-handled.ts';
import { readLaterRuns } from '../../../src/shared/failures/dead-letters/later-runs.ts';
import { recordDeadLetter } from '../../../src/shared/failures/dead-letters/record.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { silentLog as log } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { deadLetterRecordOf } from '../../support/databases/contracts/dead-letter-store.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const attributes = { 'ptk-key': 'k', 'ptk-stream': 's', 'ptk-epoch': '200', 'ptk-seq': '1' };
const message = { messageId: '1', subscription: 'c', data: Buffer.of(), attributes } as never;
const place = { consumer: 'c', key: 'k', stream: 's', epoch: 200, seq: 1 };

/** The parts of the runtime's dead letters, with one stored cursor. */
async function partsWith(cursor: object) {
  const system = manualSystem();
  const cursors = memoryFifoStore(system.clock);
  await cursors.put('c~s', { ...freshCursor(200, 1), ...cursor }, 'absent', 'forever');
  const store = async () => ({
    cursors,
    deadLetters: memoryRecordStore(system.clock),
    payloads: {},
  });
  const parts = await letterStorePartsOf({ config: { tuning: {} }, store, system, log } as never);
  return { ...parts, records: memoryRecordStore<never>(system.clock) };
}

test.each([
  ['waits for a replay of its own epoch', 200, true],
  ['does not wait for a replay of an epoch that the cursor has left', 100, false],
])('the retry of a dead letter %s', async (_, epoch, waits) => {
  const parts = await partsWith({ round: 1, rewind: { epoch, round: 1, last: 5, skipped: [] } });
  const letter = deadLetterRecordOf({ ...place, round: 1, reason: 'deliveries' });
  expect(isDueInReplay(await readLaterRuns(parts, letter, message), {}, 0)).toBe(waits);
});

test('a dead letter is stored although its cursor cannot be read', async () => {
  const parts = await partsWith({ v: 2 });
  const owner = { consumer: 'c', subscription: 'c' };
  const how = { keepMs: 60_000, topic: '' };
  const verdict = { kind: 'deadLetter', reason: 'refused', detail: '' } as const;
  expect(await recordDeadLetter(parts, owner, message, verdict, how)).toBe(true);
});
