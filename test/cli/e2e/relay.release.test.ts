import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { createSequencer } from '../../../src/low-level/sequencer.ts';
import { hash } from '../../../src/shared/core/message.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { databaseEnvironment, onPostgres } from '../../support/databases/database-under-test.ts';
import { type StoreUnderTest, storeUnderTest } from '../../support/databases/store-under-test.ts';
import { onlyPlace } from '../../support/processes/command.ts';
import { type Backend, startBackend } from '../../support/servers/backend.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';
import { hangMs } from '../../support/time/until.ts';

const projectId = 'ptk-relay-command';
const root = fileURLToPath(new URL('../../../', import.meta.url));
const location = onPostgres ? databaseEnvironment(projectId) : { COLLECTION_PREFIX: 'shop-' };
let emulator: Backend;
let pubsub: PubSub;
let db: Firestore;
let opened: StoreUnderTest;
const received: string[] = [];

beforeAll(async () => {
  emulator = await startBackend();
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = firestoreClient(emulator.firestore.address, projectId);
  opened = storeUnderTest({ projectId, system, firestore: () => db, prefix: 'shop-' });
  await opened.ready();
  await pubsub.createTopic('orders');
  const [subscription] = await pubsub.topic('orders').createSubscription('orders');
  subscription.on('message', (message) => {
    received.push(`${message.attributes['ptk-seq']} ${message.data}`);
    message.ack();
  });
});

afterAll(async () => {
  await Promise.all([pubsub.close(), db.terminate(), opened.close()]);
  await emulator.close();
});

/** Writes numbered messages to the outbox without publishing them, so that a relay has to. */
async function leaveToRelay(stream: string, topic: string, ...names: string[]): Promise<void> {
  const { streams } = opened.store;
  const publisher = { publish: () => Promise.reject(new Error('unused')) };
  const { publish } = createSequencer({
    streams,
    publisher,
    system,
    log: silentLog,
    topicOrder: 'strict',
  });
  await Promise.all(
    names.map((name) =>
      publish({ stream, topic, key: `${stream}/${name}`, data: Buffer.from(name) }),
    ),
  );
}

/** Starts the `relay` command as a child process, and collects its output. */
function start(
  args: readonly string[],
  more: Readonly<Record<string, string>> = {},
): { child: ChildProcess; lines: string[]; errors: string[] } {
  const env = {
    PATH: process.env.PATH,
    ...longProbe,
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    ...location,
    ...more,
  };
  const child = spawn(process.execPath, ['dist/src/cli/main.js', 'relay', ...args], {
    cwd: root,
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [lines, errors]: [string[], string[]] = [[], []];
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  createInterface({ input: child.stderr }).on('line', (line) => errors.push(line));
  return { child, lines, errors };
}

/** Waits for `close`, since `exit` can come before the last line of output. */
const exitOf = async (child: ChildProcess): Promise<unknown> => (await once(child, 'close'))[0];

describe('pubsub-toolkit relay', () => {
  test('publishes existing and new entries, and on SIGTERM releases its leases and exits with 0', async () => {
    await leaveToRelay('s1', 'orders', 'a', 'b');
    const { child, lines, errors } = start(['--json'], { OUTBOX_RELAY_POLL_MS: '600000' });
    await vi.waitFor(() => expect(received.toSorted()).toEqual(['1 a', '2 b']), hangMs);
    // Waits until the relay's first scan of the outbox has ended, because a running scan would also
    // publish the next message.
    await vi.waitFor(() => expect(lines).toHaveLength(2), hangMs);
    await leaveToRelay('s1', 'orders', 'c');
    await vi.waitFor(() => expect(received).toContain('3 c'), hangMs);
    await vi.waitFor(() => expect(lines).toHaveLength(3), hangMs);
    expect(lines).toContain('{"relay":"running"}');
    child.kill('SIGTERM');
    expect([await exitOf(child), errors]).toEqual([0, []]);
    expect(
      lines.map((line) => JSON.parse(line).relay).filter((relay) => relay !== 'running'),
    ).toEqual([
      { published: 2, failed: 0, dead: 0, streams: 1 },
      { published: 1, failed: 0, dead: 0, streams: 1 },
    ]);
    expect((await opened.store.relayLeases.get(hash('s1')))?.record.runId).toBe('');
    // No record may still be held. Besides the leases, the collection has the relays' schedule and
    // alert records, which never have a holder.
    expect((await opened.records('ptk-relays')).filter(({ runId }) => runId !== '')).toEqual([]);
  });

  test('--once makes one pass, and fails where something could not be published', async () => {
    await leaveToRelay('s2', 'orders', 'd');
    const good = start(['--once']);
    expect([await exitOf(good.child), good.errors]).toEqual([
      0,
      [expect.stringMatching(onlyPlace)],
    ]);
    expect(good.lines).toEqual(['published 1, failed 0, dead 0, of 1 streams']);
    await leaveToRelay('s3', 'no-such-topic', 'e');
    const bad = start(['--once', '--json']);
    expect(await exitOf(bad.child)).toBe(1);
    expect(bad.lines.map((line) => JSON.parse(line).relay)).toEqual([
      { published: 0, failed: 1, dead: 0, streams: 1 },
    ]);
    expect(bad.errors.join('\n')).toContain('entry not published');
  });

  test.each([
    [
      [],
      { GOOGLE_CLOUD_PROJECT: '' },
      'GOOGLE_CLOUD_PROJECT is not set; set it, or pass --project',
    ],
    [
      [],
      { OUTBOX_RELAY_POLL_MS: '5' },
      'OUTBOX_RELAY_POLL_MS is "5"; it must be a whole number from 100 to 600000',
    ],
    [['--twice'], {}, "unknown option '--twice'"],
  ])('%j with %j does not start: %s', async (args, env, why) => {
    const environment = { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId, ...env };
    await expect(runCli(['relay', ...args], environment, () => {})).rejects.toThrow(why);
  });
});
