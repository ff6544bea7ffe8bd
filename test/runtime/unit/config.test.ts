import { describe, expect, test } from 'vitest';
import { configOf, presets } from '../../../src/runtime/config/config.ts';
import type { Program } from '../../../src/runtime/config/settings.ts';
import { deadLettersOf } from '../../../src/runtime/context/dead-letters.ts';
import { readOptions } from '../../../src/shared/core/options.ts';
import { dedupOptions } from '../../../src/shared/dedup/options.ts';
import { fifoOptions } from '../../../src/shared/fifo/options.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const queue = 'projects/p/locations/l/queues/q';
const required = {
  GOOGLE_CLOUD_PROJECT: 'p',
  CONSUMER: 'c',
  SINK: 'topic:out',
  TASK_QUEUES: queue,
  FINAL_TOPIC: 'due',
};
const emulated = { PUBSUB_EMULATOR_HOST: '127.0.0.1:1' };

describe('the configuration', () => {
  test('is the same from options as from environment variables', () => {
    const release = { url: 'https://release.example', account: 'tasks@p.example' };
    const variables = {
      DEAD_LETTER_TOPIC: 'dead',
      TASK_QUEUES: queue,
      RELEASE_URL: release.url,
      RELEASE_ACCOUNT: release.account,
    };
    const byVariables = configOf('connect', { GOOGLE_CLOUD_PROJECT: 'p', ...variables });
    const byOptions = configOf(
      'connect',
      { GOOGLE_CLOUD_PROJECT: 'p' },
      { deadLetterTopic: 'dead', queues: [queue], release },
    );
    expect({ ...byOptions, settings: {} }).toEqual({ ...byVariables, settings: {} });
    expect(byOptions).toMatchObject({
      deadLetterTopic: 'dead',
      delays: { queues: [queue], release },
    });
  });

  test('uses its preset’s numeric defaults, which variables override only in functions', () => {
    const numbersOf = (program: Program, environment = {}) => {
      const { tuning } = configOf(program, { ...required, ...environment });
      return [
        readOptions(fifoOptions, {}, tuning).holdMs,
        readOptions(dedupOptions, {}, tuning).maxRunMs,
      ];
    };
    expect(numbersOf('fifo')).toEqual([0, 3_600_000]);
    expect(numbersOf('connect')).toEqual([5_000, dedupOptions.maxRunMs.default]);
    expect(numbersOf('fifo', { FIFO_HOLD_MS: '7' })[0]).toBe(7);
    expect(numbersOf('connect', { FIFO_HOLD_MS: '7' })[0]).toBe(5_000);
  });

  test('ignores the variables of other programs, which a function still validates', () => {
    const redis = { ...required, STORE: 'redis', REDIS_URL: 'redis://127.0.0.1:1' };
    expect(
      (['dedup', 'delay', 'connect'] as const).map((program) => configOf(program, redis).keyStore),
    ).toEqual(['redis', 'database', 'database']);
    expect(() => configOf('delay', { ...required, STORE: 'mongo' })).toThrow('STORE is "mongo"');
    expect(configOf('connect', { ...required, STORE: 'mongo' }).preset).toBe(presets.connect);
  });

  test('trusts the keys of a Cloud Tasks emulator only in the deployed release', () => {
    const certsOf = (program: Program) =>
      configOf(program, { ...required, CLOUD_TASKS_EMULATOR_HOST: '127.0.0.1:1' }).delays.certsUrl;
    expect([certsOf('appengine'), certsOf('connect')]).toEqual([
      'http://127.0.0.1:1/oauth2/v3/certs',
      undefined,
    ]);
  });

  test('creates resources and a queue on an emulator for connect, and never for a function', () => {
    expect(configOf('connect', { GOOGLE_CLOUD_PROJECT: 'p', ...emulated })).toMatchObject({
      mayCreate: true,
      relays: true,
      delays: { queues: ['projects/p/locations/local/queues/ptk'] },
    });
    expect(configOf('dedup', { ...required, ...emulated })).toMatchObject({
      mayCreate: false,
      relays: false,
      delays: { queues: [] },
    });
  });
});

describe('the destination of a dead letter', () => {
  const policy = 'of-policy';
  const redis = { STORE: 'redis', REDIS_URL: 'redis://127.0.0.1' };
  test.each<
    [
      Program,
      string,
      Record<string, string>,
      string | undefined,
      string,
      ('writable' | 'read-only' | 'unreachable')?,
    ]
  >([
    ['connect', 'a topic and a policy', { DEAD_LETTER_TOPIC: 'named' }, policy, 'named, stored'],
    ['connect', 'a policy, on an emulator', emulated, policy, `${policy}, stored`],
    ['connect', 'nothing, on an emulator', emulated, undefined, 'dead-letters, stored, created'],
    ['connect', 'nothing', {}, undefined, 'stored'],
    ['console', 'nothing, on an emulator', emulated, undefined, 'dead-letters, stored, created'],
    ['console', 'nothing', {}, undefined, 'stored'],
    ['console', 'Redis alone', redis, undefined, 'refused'],
    ['console', 'Redis, a policy and a database', redis, policy, `${policy}, stored`, 'writable'],
    ['console', 'Redis, a policy and a read-only database', redis, policy, policy, 'read-only'],
    [
      'console',
      'Redis, a policy and an unreachable database',
      redis,
      policy,
      policy,
      'unreachable',
    ],
    ['console', 'Redis and a read-only database', redis, undefined, 'refused', 'read-only'],
    ['fifoCommand', 'nothing, on an emulator', emulated, undefined, 'stored'],
    ['fifo', 'a topic', { DEAD_LETTER_TOPIC: 'named' }, undefined, 'named, stored'],
    ['fifo', 'nothing, on an emulator', emulated, undefined, 'stored'],
    ['dedup', 'Redis alone', redis, undefined, 'refused'],
  ])(
    'of %s with %s',
    async (program, _, variables, policyTopic, expected, database = undefined) => {
      const publisher = recordingPublisher();
      const events: string[] = [];
      const denied = Object.assign(new Error('denied'), { code: 7 });
      const put = async () =>
        database === 'read-only'
          ? Promise.reject(denied)
          : { version: String(events.push('stored')) };
      const deadLetters = deadLettersOf(
        {
          config: configOf(program, { ...required, ...variables }),
          publisher,
          system,
          meter: { record() {}, async close() {} },
          storesDeadLetters: async () =>
            database === 'unreachable'
              ? Promise.reject(new Error('timeout'))
              : database !== undefined,
          recordsOf: (async () => memoryRecordStore(system.clock)) as never,
          store: (async () => ({
            cursors: memoryFifoStore(system.clock),
            deadLetters: { get: async () => undefined, put },
          })) as never,
          resources: {
            topic: async () => {},
            subscription: async () => void events.push('created'),
          } as never,
          log: { ...silentLog, error: () => void events.push('logged') },
        },
        { policyTopic },
      );
      await deadLetters
        .publish(testMessage(), { kind: 'deadLetter', reason: 'skipped', detail: '' })
        .catch(() => events.push('refused'));
      expect([...publisher.published.map(({ topic }) => topic), ...events].join(', ')).toBe(
        expected,
      );
    },
  );
});

test.each(['database', 'firestore'])('with redis beside %s, the store must be chosen', (name) => {
  const storeOf = (options: object) =>
    configOf('connect', { GOOGLE_CLOUD_PROJECT: 'shop' }, { redis: {}, ...options }).keyStore;
  expect(() => storeOf({ [name]: {} })).toThrow(
    /'two-tier'.*writes store: 'redis' to keep its keys/,
  );
  expect([storeOf({}), storeOf({ [name]: {}, store: 'redis' })]).toEqual(['redis', 'redis']);
});
