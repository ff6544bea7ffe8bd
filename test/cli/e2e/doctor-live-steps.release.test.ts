import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseEnvironment,
  onFirestore,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import { migrateSchemaOf, rowVersionsOf } from '../../support/databases/postgres-schemas.ts';
import { deploy, projectId, topic, withoutOverride } from '../support/doctor-deployment.ts';

async function run(args: readonly string[], env: Readonly<Record<string, string>>) {
  const lines: string[] = [];
  return {
    code: await runCli(
      ['doctor', ...args],
      { PROBE_TIMEOUT_MS: '60000', ...env },
      (line) => void lines.push(line),
    ),
    lines,
  };
}

/** Prepares an empty database, and returns the environment variables that select it. */
async function emptyDatabase(name = newProjectId()) {
  if (onPostgres) await migrateSchemaOf(name);
  return databaseEnvironment(name);
}

const probes = ['once', 'in order', 'transaction', 'delay', 'cancel', 'dead letter'];

test('--live passes on a plain emulator without flags, prints a line for each step, and leaves nothing', async () => {
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const name = newProjectId();
  const { code, lines } = await run(['--live'], {
    ...emulator.env,
    ...(await emptyDatabase(name)),
  });
  expect([code, lines.filter((line) => line.startsWith('failed'))]).toEqual([0, []]);
  for (const step of [...probes, 'cleanup'])
    expect(lines).toContainEqual(expect.stringMatching(new RegExp(`^ok +${step} +\\d+ ms  \\S`)));
  expect(emulator.firestore.storedBytes()).toEqual({});
  if (onPostgres)
    expect([await rowVersionsOf(name), emulator.firestore.documentReads()]).toEqual([[], 0]);
  const list = async (host: string, path: string) => (await fetch(`http://${host}/${path}`)).json();
  for (const kind of ['topics', 'subscriptions'])
    expect(await list(emulator.pubsub.address, `v1/projects/local/${kind}`)).toEqual({});
  expect(await list(emulator.tasks.address, 'v2/projects/local/locations/local/queues')).toEqual(
    {},
  );
});

test('--live does not report grants as checked on an emulator that enforces none', async () => {
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  await fetch(`http://${emulator.pubsub.address}/v1/projects/local/topics/orders`, {
    method: 'PUT',
  });
  const { lines } = await run(['--live', '--topic', 'orders'], {
    ...emulator.env,
    ...(await emptyDatabase()),
  });
  expect(lines).toContainEqual(
    expect.stringMatching(
      /^not checked +topics .*grants on topic orders: the emulator is not strict/,
    ),
  );
});

// The following tests are about Firestore's IAM grants, indexes and TTL policies.
if (onFirestore) {
  test('--live passes with the documented grants, through the real release, and publishes to the probe topic only', async () => {
    const { doctor, leftovers, calls, emulator } = await deploy(onTestFinished);
    const { code, findings, steps } = await doctor();
    expect([code, findings]).toEqual([0, []]);
    expect(steps.filter(({ status }) => status !== 'ok').map(({ name }) => name)).toEqual([
      'dead-letter grants',
      'release database',
      'push URLs',
      'schedules',
    ]);
    expect(steps.map(({ name }) => name)).toEqual(expect.arrayContaining(probes));
    expect(calls).toContain('/tasks/release');
    const published = emulator
      .permissionsUsed()
      .filter(({ permission }) => permission === 'pubsub.topics.publish');
    expect(new Set(published.map(({ resource }) => resource))).toEqual(
      new Set([topic('shop-probe')]),
    );
    expect(await leftovers()).toEqual([]);
  });

  test('doctor reads TTL policies, lists what it checked, and exits 2 for an account that may read nothing', async () => {
    const emulator = await startEmulator({
      strict: true,
      firestore: { indexes: withoutOverride('ptk-dedup', 'expireAt') },
    });
    onTestFinished(emulator.close);
    const owner = await run([], { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId });
    expect(owner).toMatchObject({
      code: 1,
      lines: expect.arrayContaining([
        expect.stringContaining('TTL policy of ptk-dedup on expireAt'),
      ]),
    });
    expect(owner.lines).toContainEqual(
      expect.stringMatching(/^ok {2}composite indexes: the queries of all \d+ are served$/),
    );
    const { env } = await emulator.account('nobody@example.com', []);
    const nobody = await run([], { ...env, GOOGLE_CLOUD_PROJECT: projectId });
    expect([nobody.code, nobody.lines.at(-1)]).toEqual([
      2,
      expect.stringMatching(/^nothing could be checked/),
    ]);
    expect(new Set(nobody.lines.join().match(/roles\/datastore\.\w+/g))).toEqual(
      new Set(['roles/datastore.viewer']),
    );
    expect(nobody.lines).toContainEqual(
      expect.stringMatching(/^not checked {2}TTL and exemptions: .*PERMISSION_DENIED/),
    );
  });

  test('doctor finds the TTL policies of a strict emulator under a prefix', async () => {
    const emulator = await startEmulator({ strict: true });
    onTestFinished(emulator.close);
    const { code, lines } = await run([], {
      ...emulator.env,
      GOOGLE_CLOUD_PROJECT: projectId,
      COLLECTION_PREFIX: 'shop-',
    });
    // The project holds no data.
    expect([code, lines]).toEqual([
      2,
      expect.arrayContaining([expect.stringMatching(/^ok {2}TTL and exemptions/)]),
    ]);
  });
}

test.each([
  [['--topic', 'orders'], '--topic needs --live'],
  [['--timeout', '5'], '--timeout needs --live'],
  [['--live', '--timeout', '0s'], 'from 1s to 1h'],
  [['--live', '--timeout', '300'], 'a duration with its unit'],
  [['--live', '--probe-topic', 'orders'], 'must have "probe" in its name'],
  [['--live', '--probe-topic', 'probes', '--subscription', 'probes'], 'serve nothing else'],
  [['--live', '--impersonate-service-account', 'a@example.com'], 'is for Google Cloud'],
  [['--terraform', 'no-such-file.json'], '--terraform cannot be read'],
])('%j is refused', async (args, message) => {
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  await expect(run(args, { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId })).rejects.toThrow(
    message,
  );
});
