import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';
import { searchSize } from '../../../support/runner/seed.ts';

const databases = await firestoreDatabases();

test.each([
  ['its client', 'firestoreClient'],
  ['a user-created client that was passed to a store', 'own'],
])('a process that closes %s during an outage exits cleanly', async (_, made) => {
  const { projectId } = databases.open();
  const outage = databases.emulator.faults.add({ kind: 'fail-before', resource: projectId });
  const script = fileURLToPath(new URL('../support/closing-process.ts', import.meta.url));
  const env = { ...process.env, FIRESTORE_EMULATOR_HOST: databases.emulator.firestore.address };
  const { stdout, stderr } = await promisify(execFile)(
    process.execPath,
    ['--no-warnings', '--conditions=source', script, made, projectId],
    { env },
  );
  outage();
  expect([stdout, stderr]).toEqual(['closed\n', '']);
});

test.for(searchSize({ usual: ['hang', 'throw'], search: ['hang', 'return', 'throw'] }))(
  'a process exits after close, although its handlers %s afterwards',
  async (end, { signal }) => {
    const script = fileURLToPath(new URL('../support/abandoning-process.ts', import.meta.url));
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      ['--no-warnings', '--conditions=source', script, end],
      { signal },
    );
    expect([stdout, stderr]).toEqual(['closed\n', '']);
  },
);
