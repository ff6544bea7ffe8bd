import { parseArgs } from 'node:util';
import { createFaults } from '../../../src/emulator/core/faults.ts';
import { type Journal, sqliteJournal } from '../../../src/emulator/core/journal.ts';
import { realTime } from '../../../src/emulator/core/time.ts';
import { createFirestoreEmulator } from '../../../src/emulator/firestore/service.ts';
import { listen } from '../../../src/emulator/listen.ts';
import { createPubsubEmulator } from '../../../src/emulator/pubsub/service.ts';
import { createTasksEmulator } from '../../../src/emulator/tasks/service.ts';

/**
 * A persistent emulator with one safeguard removed. The crash test runs it to prove that it would
 * detect the resulting data loss.
 */
const { values } = parseArgs({
  options: {
    'data-dir': { type: 'string', default: '' },
    without: { type: 'string', default: '' },
  },
});
/**
 * The batch size exceeds the writes that the load can have in flight, and is far below the number
 * that are confirmed before a kill.
 */
const documentsPerBatch = 30;

const weakened: Readonly<Record<string, (journal: Journal) => Journal>> = {
  /**
   * Writes a batch of changes only when the next one is full, so a kill at any moment loses
   * confirmed commits.
   */
  'writing before the answer'(journal) {
    let full: (() => void)[] = [];
    let filling: (() => void)[] = [];
    let documents = 0;
    const rotate = () => {
      for (const write of full) write();
      [full, filling, documents] = [filling, [], 0];
    };
    const hold = (kind: string, write: () => void) => {
      filling.push(write);
      // Rotates in a later event-loop turn, so that a batch never ends in the middle of a commit.
      if (kind === 'firestore documents' && ++documents === documentsPerBatch) setImmediate(rotate);
    };
    return {
      ...journal,
      put: (kind, key, value) => hold(kind, () => journal.put(kind, key, value)),
      delete: (kind, key) => hold(kind, () => journal.delete(kind, key)),
      saved: () => undefined,
    };
  },
  'writing deletions': (journal) => ({ ...journal, delete: () => {} }),
};

const weaken = weakened[values.without];
if (!weaken) throw new Error(`there is no protection "${values.without}"`);
const parts = {
  time: realTime(),
  faults: createFaults(),
  journal: weaken(sqliteJournal(values['data-dir'])),
};
const pubsub = await listen(createPubsubEmulator(parts).register, 0);
const firestore = await listen(createFirestoreEmulator(parts).register, 0);
const tasks = await listen(createTasksEmulator({ ...parts, appEngineUrl: undefined }).register, 0);
console.log(
  JSON.stringify({ pubsub: pubsub.address, firestore: firestore.address, tasks: tasks.address }),
);
