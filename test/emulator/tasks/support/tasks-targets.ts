import { afterAll } from 'vitest';
import { createFaults } from '../../../../src/emulator/core/faults.ts';
import { noJournal } from '../../../../src/emulator/core/journal.ts';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { listen } from '../../../../src/emulator/listen.ts';
import { createTasksEmulator } from '../../../../src/emulator/tasks/service.ts';

/**
 * Starts only the Cloud Tasks emulator, with a manual clock and no App Engine app. It stops after
 * the file's tests.
 */
export async function embeddedTasks() {
  const time = manualTime();
  const emulator = createTasksEmulator({
    time,
    faults: createFaults(),
    journal: noJournal,
    appEngineUrl: undefined,
  });
  const server = await listen(emulator.register, 0);
  afterAll(async () => {
    emulator.close();
    time.close();
    await server.close();
  });
  return { emulator, time, address: server.address };
}
