import { Firestore, type Settings } from '@google-cloud/firestore';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { startEmulator } from '../../../../src/emulator/server.ts';
import { firestoreClient, firestoreRecordStore } from '../../../../src/entry/firestore.ts';
import { createSequencer } from '../../../../src/entry/index.ts';
import { firestoreStreamStore } from '../../../../src/entry/streams.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { newProjectId } from '../../../support/data/unique-names.ts';
import { recordingPublisher } from '../../../support/fakes/recording-publisher.ts';
import { patientSystem as system } from '../../../support/time/patient-system.ts';

const emulator = await startEmulator();
afterAll(() => emulator.close());
const namesTheFix = /FIRESTORE_DATABASE is toolkit.*databaseId: '\(default\)'/;

function project(variable = 'toolkit') {
  const projectId = newProjectId();
  vi.stubEnv('FIRESTORE_DATABASE', variable);
  vi.stubEnv('FIRESTORE_EMULATOR_HOST', emulator.firestore.address);
  onTestFinished(() => void vi.unstubAllEnvs());
  const client = (own: Settings = {}) => {
    const db = firestoreClient({ projectId, ...own });
    onTestFinished(() => db.terminate());
    return db;
  };
  const publish = async (own?: Settings) => {
    const streams = firestoreStreamStore(client(own), system.clock);
    const parts = { streams, publisher: recordingPublisher(), system, log: silentLog };
    const sequencer = createSequencer(parts);
    try {
      return (await sequencer.publish({ stream: 's', topic: 't', data: 'x' })).sequence;
    } finally {
      await sequencer.close();
    }
  };
  return { client, publish };
}

test.each([
  ['toolkit', 'toolkit'],
  [' "toolkit"\r', 'toolkit'],
  ['', '(default)'],
])('with FIRESTORE_DATABASE=%j, a client writes to %s', async (variable, databaseId) => {
  const { client, publish } = project(variable);
  await client({ databaseId: '(default)' }).doc('customers/1').set({});
  expect([await publish(), await publish({ databaseId })]).toEqual([1, 2]);
});

test('a program whose records are in (default) must name its database', async () => {
  const { client, publish } = project();
  await publish({ databaseId: '(default)' });
  await expect(publish()).rejects.toMatchObject({
    code: 'INVALID_SETTINGS',
    message: expect.stringMatching(namesTheFix),
  });
  const db = client();
  await expect(db.collection('a').get()).rejects.toThrow(namesTheFix);
  await expect(db.runTransaction((tx) => tx.get(db.doc('a/b')))).rejects.toThrow(namesTheFix);
  expect(await client({ databaseId: 'toolkit' }).listCollections()).toEqual([]);
  expect(await publish({ databaseId: '(default)' })).toBe(2);
});

test('so must a program whose keys are in a collection of another name', async () => {
  const { client } = project();
  await client({ databaseId: '(default)' }).doc('seen/1').set({});
  await expect(client().doc('/seen/1').get()).rejects.toThrow(namesTheFix);
  const used = client();
  await used.collection('other').get();
  await expect(firestoreRecordStore(used, system.clock, 'seen').get('1')).rejects.toThrow(
    namesTheFix,
  );
});

test.each([
  [5, true],
  [7, true],
  [14, false],
])('after status %i from (default), the first use succeeds: %s', async (code, succeeds) => {
  const db = project().client();
  const list = vi.spyOn(Firestore.prototype, 'listCollections');
  onTestFinished(() => list.mockRestore());
  list.mockRejectedValueOnce(Object.assign(new Error('refused'), { code }));
  const write = () => db.doc('a/b').set({});
  expect(await write().then(Boolean, () => false)).toBe(succeeds);
  await write();
});
