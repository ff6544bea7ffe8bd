import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { changeFor, diagnose, settingsOf } from '../../../src/cli/doctor/decide.ts';
import { decideAttention } from '../../../src/cli/doctor/decide-attention.ts';
import { hasFoundNothing } from '../../../src/cli/doctor/decide-checked.ts';
import { mismatchesOf } from '../../../src/cli/doctor/decide-consuming.ts';
import { scopeOf } from '../../../src/cli/doctor/decide-scope.ts';
import type {
  DeploymentLocation,
  Facts,
  FoundSubscription,
} from '../../../src/cli/doctor/facts.ts';
import { fixesFor } from '../../../src/cli/doctor/fixes.ts';
import { checkedLines, problemLines } from '../../../src/cli/doctor/lines.ts';
import { soundSettings } from '../../../src/cli/doctor/sound-settings.ts';
import { described, type Finding } from '../../../src/operator/diagnosis/describe.ts';
import type { Attention } from '../../../src/operator/reports/attention.ts';
import { readStanding } from '../../../src/operator/subscriptions/standing.ts';
import type { SubscriptionFacts } from '../../../src/shared/backends/transports/subscription.ts';
import type { Subject } from '../../../src/shared/core/diagnosis.ts';
import type { RegisteredSubscription } from '../../../src/shared/registry/registry.ts';
import { secret } from '../../support/data/secret.ts';

const nowMs = Date.UTC(2026, 0, 1, 12);
const queueFlags =
  '--max-attempts=-1 --max-retry-duration=0s --min-backoff=1s --max-backoff=300s --max-doublings=8';
const cloud: DeploymentLocation = {
  projectId: 'shop',
  database: '(default)',
  prefix: '',
  emulators: {},
  folder: '/package',
};

const fitting: SubscriptionFacts = {
  ackDeadlineSeconds: 60,
  retentionSeconds: 604_800,
  topicRetentionSeconds: undefined,
  retainAcked: false,
  maxDeliveryAttempts: undefined,
  retryPolicy: { minimumSeconds: 10, maximumSeconds: 600 },
  exactlyOnce: false,
  ordering: false,
  isPush: true,
};
const found = (facts: Partial<SubscriptionFacts>): FoundSubscription => ({
  topic: 'orders',
  deadLetterTopic: 'letters',
  facts: { ...fitting, ...facts },
});

const none = { count: 0, isMore: false };
const nothing: Attention = {
  problems: { backlogs: [], groups: [], notChecked: [], nowMs },
  letters: { groups: [], total: none, retrying: none, isMore: false },
  topics: [],
  registry: { subscriptions: [registered('billing')], unreadable: 0, isMore: false },
  standing: { retired: [], pauses: [], replays: [] },
  only: undefined,
  unknown: [],
  isEmpty: false,
};

function registered(
  name: string,
  more: Partial<RegisteredSubscription> = {},
): RegisteredSubscription {
  const own = { version: '0.3.0', lastSeenAtMs: nowMs, deadLetterTopic: '' };
  return {
    ...own,
    consumer: name,
    name,
    topic: '',
    delivery: 'pull',
    policyTopic: '',
    gapTimeoutMs: null,
    keys: 'database',
    storesDeadLetters: true,
    pausedSinceMs: undefined,
    isWorkerPaused: false,
    lacksTicks: false,
    activity: { lastHandledAtMs: undefined, buckets: [] },
    status: 'up',
    service: { ...own, program: 'connect', name: '', revision: '', project: 'shop', queues: [] },
    ...more,
  };
}

const well: Facts = {
  place: cloud,
  settings: [],
  clients: [{ name: '@google-cloud/pubsub', installed: '6.9.0', range: '6.3.0' }],
  services: { pubsub: { value: 'answers' }, firestore: { value: 'answers' } },
  topics: [
    {
      name: 'orders',
      need: 'SINK publishes to it',
      isForLetters: false,
      subscriptions: { value: [] },
    },
  ],
  subscriptions: [{ name: 'billing', found: { value: found({}) } }],
  consuming: { leaseMs: 60_000, ttlSeconds: 691_200, fifo: undefined },
  indexes: [{ collection: 'ptk-parked', fields: ['consumer', 'dueAt'], isThere: { value: true } }],
  attention: { value: nothing },
  without: scopeOf({}).without,
  usesRedis: false,
};

const seen = (change: Partial<Facts>) => diagnose({ ...well, ...change });
const commands = (change: Partial<Facts>) => seen(change).findings.map(({ command }) => command);

const attending = (change: Partial<Attention>) => ({
  attention: { value: { ...nothing, ...change } },
});

function withProblems(
  subjects: readonly Subject[],
  finding: Omit<Finding, 'level'>,
  isMore = false,
) {
  const problems = subjects.map((subject) => ({
    ...subject,
    diagnosis: described({ level: 'problem', ...finding }),
  }));
  return {
    problems: {
      backlogs: [],
      groups: [{ cause: finding.cause, problems, isMore }],
      notChecked: [],
      nowMs,
    },
  };
}

describe('doctor', () => {
  test('reports nothing for a healthy project', () => {
    expect(diagnose(well)).toEqual({ findings: [], notChecked: [], notes: [] });
  });

  test('reports unreadable resources as not checked', () => {
    const denied = { unchecked: 'PERMISSION_DENIED' };
    const { findings, notChecked } = seen({
      services: { ...well.services, pubsub: denied },
      topics: [{ name: 't', need: '', isForLetters: true, subscriptions: denied }],
      subscriptions: [{ name: 's', found: denied }],
      indexes: [{ collection: 'c', fields: ['a', 'b'], isThere: denied }],
      attention: denied,
    });
    expect(findings).toEqual([]);
    expect(notChecked.map(({ what }) => what)).toEqual([
      'Pub/Sub',
      'topic t',
      'subscription s',
      'index of c by a, b',
      'outbox',
      'streams',
      'delayed messages',
      'handlers',
      'dead letters',
    ]);
  });

  test.each([
    ['6.3.0', '6.3.0', true],
    ['6.9.1', '6.3.0', true],
    ['5.9.1', '6.3.0', false],
    ['7.0.0', '^5.1.0 || ^6.0.0', false],
    ['5.3.1', '^5.3.1 || ^6.0.0', true],
    ['5.3.0', '^5.3.1 || ^6.0.0', false],
    ['6.0.0', '^5.3.1 || ^6.0.0', true],
    ['7.10.9', '^7.11.0 || ^8.0.0', false],
    ['8.0.0', '>=5 <8', false],
    ['7.9.9', '>=5 <8', true],
    ['9.0.0', '>=5', true],
  ])('client version %s satisfies the range %s: %s', (installed, range, fits) => {
    const clients = [{ name: '@google-cloud/pubsub', installed, range }];
    expect(commands({ clients }).length === 0).toBe(fits);
  });

  test.each([
    ['disabled', 'gcloud services enable pubsub.googleapis.com --project=shop'],
    ['stranger', 'gcloud auth application-default login'],
  ] as const)('a service in the state "%s" is fixed by %s', (reach, command) => {
    expect(commands({ services: { ...well.services, pubsub: { value: reach } } })).toEqual([
      command,
    ]);
  });

  test('suggests FIRESTORE_EMULATOR_HOST if only Pub/Sub uses an emulator', () => {
    const place = { ...cloud, emulators: { pubsub: '127.0.0.1:8085' } };
    expect(
      commands({ place, services: { ...well.services, firestore: { value: 'elsewhere' } } }),
    ).toEqual(['export FIRESTORE_EMULATOR_HOST=127.0.0.1:8080']);
  });

  test('suggests creating a missing dead-letter topic and its subscription', () => {
    const topic = { name: 'letters', need: 'dead letters go there', isForLetters: true };
    expect(commands({ topics: [{ ...topic, subscriptions: { value: undefined } }] })).toEqual([
      'gcloud pubsub topics create letters --project=shop && gcloud pubsub subscriptions create letters --topic=letters --expiration-period=never --message-retention-duration=31d --project=shop',
    ]);
    expect(commands({ topics: [{ ...topic, subscriptions: { value: [] } }] })).toEqual([
      'gcloud pubsub subscriptions create letters --topic=letters --expiration-period=never --message-retention-duration=31d --project=shop',
    ]);
    expect(
      seen(attending({ topics: [{ kind: 'not-checked', subscription: 'box', why: '' }] })),
    ).toEqual(
      expect.objectContaining({
        findings: [],
        notChecked: [{ what: 'dead letters in box', why: '' }],
      }),
    );
  });

  test('the advice to import dead letters warns that the subscription may be another program’s', () => {
    expect(
      seen(attending({ topics: [{ kind: 'waiting', subscription: 'box', atLeast: 2 }] })).findings,
    ).toMatchObject([
      {
        command: 'npx pubsub-toolkit dead-letters import --subscription box',
        details: [expect.stringContaining('Another program')],
      },
    ]);
  });

  const inStream = { consumer: 'billing', stream: 'order 17' };
  const queue = 'projects/shop/locations/l/queues/q';

  test.each<readonly [Subject, Omit<Finding, 'level'>, string, string]>([
    [
      inStream,
      { cause: 'attempts-exhausted', action: 'retry' },
      "stream 'order 17'",
      "streams resume --consumer billing 'order 17'",
    ],
    [
      inStream,
      { cause: 'new-epoch', action: 'reset', epoch: 7 },
      "stream 'order 17'",
      "streams reset --epoch 7 --consumer billing 'order 17'",
    ],
    [
      inStream,
      { cause: 'never-published', action: 'skip', sequence: 4 },
      "stream 'order 17'",
      "streams skip --number 4 --consumer billing 'order 17'",
    ],
    [
      { consumer: '-c', stream: '-s' },
      { cause: 'never-published', action: 'skip', sequence: 1 },
      'stream -s',
      'streams skip --number 1 --consumer=-c -- -s',
    ],
    [
      inStream,
      { cause: 'handler-hung', action: 'restart' },
      "stream 'order 17'",
      "streams status --consumer billing 'order 17'",
    ],
    [
      inStream,
      { cause: 'not-delivered', sequence: 4 },
      "stream 'order 17'",
      "streams status --consumer billing 'order 17'",
    ],
    [
      inStream,
      { cause: 'dead-letter', action: 'retry', deadLetter: { id: 'ab', reason: 'attempts' } },
      "stream 'order 17'",
      'dead-letters retry ab',
    ],
    [
      { consumer: 'c', key: 'k' },
      { cause: 'handler-failed', action: 'retry' },
      'message k',
      'message --retry --consumer c k',
    ],
    [{ key: 'k' }, { cause: 'unpublished', action: 'relay' }, 'relay', 'relay --once'],
    [{ key: 'k' }, { cause: 'queue-purged', action: 'repair' }, 'delayed messages', 'delay repair'],
  ])('suggests the matching command for %j with %j', (subject, finding, what, words) => {
    expect(seen(attending(withProblems([subject], finding))).findings).toMatchObject([
      { what, command: `npx pubsub-toolkit ${words}` },
    ]);
  });

  test.each([
    ['paused', 'gcloud tasks queues resume q --location=l --project=shop'],
    ['missing', `gcloud tasks queues create q --location=l ${queueFlags} --project=shop`],
  ] as const)('suggests the gcloud command for a %s queue', (queueState, command) => {
    const stopped = withProblems([{ queue }, inStream], {
      cause: 'queue-stopped',
      action: 'resume-queue',
      queue,
      queueState,
    });
    expect(commands(attending(stopped))).toEqual([command]);
  });

  test('merges problems with the same fix, and reports a truncated list', () => {
    const pending = withProblems(
      [{ key: 'a' }, { key: 'b' }],
      { cause: 'unpublished', action: 'relay' },
      true,
    );
    expect(seen(attending(pending))).toMatchObject({
      findings: [
        { what: 'relay', details: expect.arrayContaining(['Affected: message a, message b']) },
      ],
      notChecked: [{ what: 'more messages pending in the outbox' }],
    });
  });

  test.each([
    ['missing messages of billing', 'not-delivered', []],
    ['stored work of billing', 'not-delivered', ['billing']],
    ['stored work of billing', 'attempts-exhausted', ['billing']],
  ] as const)(
    'the finding "%s" keeps the streams and diagnoses of %s',
    (what, cause, retiredConsumers) => {
      const subjects = ['a', 'b'].map((stream) => ({ consumer: 'billing', stream }));
      const { findings } = decideAttention(
        { ...nothing, ...withProblems(subjects, { cause }), retiredConsumers },
        { projectId: 'shop', tasksEmulator: undefined },
      );
      expect(findings).toMatchObject([
        { what, stream: 'a', diagnosis: { cause }, problems: subjects },
      ]);
    },
  );

  test.each([
    ['relay', { of: 'outbox' }, /^3 outbox messages wait in a backlog/],
    ['streams', { of: 'streams', consumer: 'a' }, /^3 streams wait behind the backlog of a\./],
    ['streams', { of: 'streams', consumer: 'a', isUnconfirmed: true }, /busy or have stopped/],
  ] as const)('the check of the %s names its backlog %j', (what, kind, text) => {
    const backlogs = [{ ...kind, count: { count: 3, isMore: false }, sinceMs: 0 }];
    const { checked } = decideAttention(
      { ...nothing, problems: { ...nothing.problems, backlogs } },
      { projectId: 'shop', tasksEmulator: undefined },
    );
    expect(checked.filter((one) => one.what === what)).toEqual([
      { what, found: expect.stringMatching(text) },
    ]);
  });

  test('reports unfinished dead-letter retries as not checked', () => {
    const letters = {
      groups: [],
      total: none,
      retrying: { count: 3, isMore: false },
      isMore: false,
    };
    const { notChecked, checked } = decideAttention(
      { ...nothing, letters },
      { projectId: 'shop', tasksEmulator: undefined },
    );
    expect(notChecked).toContainEqual({
      what: 'the retry of 3 dead letters',
      why: 'it was requested and has not finished. If this count does not fall, check that the service is running',
      command: 'npx pubsub-toolkit dead-letters list --retrying',
    });
    expect(checked).not.toContainEqual(expect.objectContaining({ what: 'dead letters' }));
  });

  test('overdue retries of dead letters are one finding', () => {
    const subjects = ['a', 'b'].map((key) => ({ consumer: 'billing', key }));
    const overdue = withProblems(subjects, {
      cause: 'retry-requested',
      isStalled: true,
      deadLetter: { id: 'ab', reason: 'attempts' },
    });
    expect(seen(attending(overdue)).findings).toMatchObject([
      {
        what: 'retries of dead letters',
        command: 'npx pubsub-toolkit dead-letters list --retrying --consumer billing',
      },
    ]);
  });

  test('with a consumer filter, reports only that consumer’s problems', () => {
    const blocked = withProblems([inStream, { consumer: 'other', stream: 's' }], {
      cause: 'attempts-exhausted',
      action: 'retry',
    });
    expect(seen(attending({ ...blocked, only: ['other'] })).findings).toMatchObject([
      { what: 'stream s' },
    ]);
  });

  test('reports a stopped pull service, but not a deleted subscription or an idle push service', async () => {
    const subscriptions = [
      registered('down', { status: 'down' }),
      registered('gone', { status: 'down' }),
      registered('push', { status: 'idle' }),
    ];
    const retention = async ({ name }: { name: string }) => (name === 'gone' ? 'missing' : 1);
    const standing = await readStanding(subscriptions, retention, nowMs);
    expect(
      seen(attending({ registry: { ...nothing.registry, subscriptions }, standing })),
    ).toMatchObject({
      findings: [{ what: 'service of down' }],
      notChecked: [{ what: 'service of gone', command: 'npx pubsub-toolkit consumer remove gone' }],
    });
  });

  test('many passed checks of one kind take one line', () => {
    const many = (start: string, length: number) =>
      Array.from({ length }, (_, n) => ({ what: `${start} s${n}`, found: 'it exists' }));
    const checked = [
      ...many('topic', 2),
      ...many('subscription', 145),
      ...many('service of', 145),
      { what: 'streams', found: 'none is blocked' },
    ];
    expect(checkedLines({ checked }).map(stripVTControlCharacters)).toEqual([
      'ok  topic s0: it exists',
      'ok  topic s1: it exists',
      'ok  145 subscriptions: no problem found',
      'ok  145 services of subscriptions: none has stopped',
      'ok  streams: none is blocked',
    ]);
  });

  test('an unknown consumer or an empty emulator project counts as nothing found', () => {
    const isNothing = (change: Partial<Attention>, place = cloud) =>
      hasFoundNothing({ ...well, place, topics: [], subscriptions: [], ...attending(change) });
    const local = { ...cloud, emulators: { firestore: '127.0.0.1:8080' } };
    expect([isNothing({}, local), isNothing({ isEmpty: true })]).toEqual([false, false]);
    expect([
      isNothing({ isEmpty: true }, local),
      isNothing({ only: ['biling'], unknown: ['biling'] }),
    ]).toEqual([true, true]);
  });

  test('the message and stack of an error are in no finding, since they may hold user data', () => {
    const failure = {
      name: 'TypeError',
      code: '',
      place: '',
      message: `card ${secret}`,
      stack: `at card ${secret}`,
    };
    const printed = JSON.stringify(
      seen(
        attending(
          withProblems([inStream], { cause: 'attempts-exhausted', action: 'retry', failure }),
        ),
      ),
    );
    expect(printed).toContain('Last error: TypeError');
    expect(printed).not.toContain(secret);
  });

  test('escapes control characters in names, errors and commands', () => {
    const text = 'a\n\u001b[31m\u009b\u202e';
    const failure = { name: 'Error', code: '', place: text, message: text };
    const blocked = withProblems([{ consumer: text, stream: text }], {
      cause: 'attempts-exhausted',
      action: 'retry',
      otherActions: ['skip'],
      failure,
    });
    expect(
      problemLines(seen({ ...attending(blocked), services: { pubsub: { unchecked: text } } })).join(
        '',
      ),
    ).not.toMatch(/\p{C}/u);
  });

  test('suggests migrate for a missing index', () => {
    const indexes = [
      { collection: 'shop-ptk-parked', fields: ['consumer', 'dueAt'], isThere: { value: false } },
    ];
    expect(commands({ indexes })).toEqual(['npx pubsub-toolkit migrate --firestore']);
  });
});

describe('a subscription setting that consumers reject or warn about', () => {
  const rules = { leaseMs: 60_000, ttlSeconds: 691_200 };
  const fifo = { early: 'park', leaseMs: 60_000 } as const;
  const fixes = fixesFor(cloud);
  const unfit: readonly (readonly [Partial<SubscriptionFacts>, string])[] = [
    [{ ackDeadlineSeconds: 600 }, 'export DEDUP_LEASE_MS=600000'],
    [{ retentionSeconds: 2_678_400 }, 'export DEDUP_TTL_SECONDS=2678400'],
    [{ topicRetentionSeconds: 2_678_400 }, 'export DEDUP_TTL_SECONDS=2678400'],
    [{ retentionSeconds: 2_678_400, retainAcked: true }, 'export DEDUP_TTL_SECONDS=2678400'],
    [{ maxDeliveryAttempts: 50 }, 'export DEDUP_TTL_SECONDS=3283200'],
    [
      { maxDeliveryAttempts: 5, retryPolicy: undefined },
      'gcloud pubsub subscriptions update s --min-retry-delay=10s --max-retry-delay=600s --dead-letter-topic=letters --max-delivery-attempts=100 --project=shop',
    ],
    [
      { retryPolicy: undefined },
      'gcloud pubsub subscriptions update s --min-retry-delay=10s --max-retry-delay=600s --project=shop',
    ],
    [
      { maxDeliveryAttempts: 5 },
      'gcloud pubsub subscriptions update s --clear-dead-letter-policy --project=shop',
    ],
    [
      { ordering: true },
      'gcloud pubsub subscriptions delete s --project=shop && gcloud pubsub subscriptions create s --topic=orders --min-retry-delay=10s --max-retry-delay=600s --expiration-period=never --project=shop',
    ],
  ];

  test.each(unfit)('%j is fixed by %s', (facts, command) => {
    const its = found(facts);
    const mismatches = mismatchesOf(its.facts, { ...rules, fifo: { ...fifo, early: 'nack' } });
    expect(mismatches.map(({ fix }) => changeFor(fix, 's', its, fixes))).toContain(command);
  });
});

describe('invalid settings', () => {
  const GOOGLE_CLOUD_PROJECT = 'shop';

  test('are reported together and replaced by their defaults', () => {
    const { wrong, settings, numbers } = soundSettings({
      GOOGLE_CLOUD_PROJECT,
      LOG_LEVEL: 'loud',
      STORE: 'redis',
      DEDUP_LEASE_MS: '5',
    });
    expect(wrong).toEqual([
      { name: 'LOG_LEVEL', why: 'LOG_LEVEL is "loud"; it must be one of debug, info, warn, error' },
      { name: 'STORE', why: 'REDIS_URL is not set; STORE=redis needs it' },
      {
        name: 'DEDUP_LEASE_MS',
        why: expect.stringContaining('DEDUP_LEASE_MS is "5"; it must be a whole number from'),
      },
    ]);
    expect([settings.LOG_LEVEL, settings.STORE, numbers.dedup.leaseMs]).toEqual([
      'info',
      'firestore',
      60_000,
    ]);
  });

  test('a variable that requires another is fixed by setting the missing variable', () => {
    const { wrong } = soundSettings({
      GOOGLE_CLOUD_PROJECT,
      RELEASE_URL: 'https://shop.example.com',
    });
    expect(settingsOf({ settings: wrong }).findings).toMatchObject([
      { command: 'export RELEASE_ACCOUNT=EMAIL-OF-THE-ACCOUNT' },
    ]);
  });

  test('are ignored in variables that a program does not read', () => {
    expect(soundSettings({ GOOGLE_CLOUD_PROJECT, PULL_SWEEP_EVERY_MS: 'often' }).wrong).toEqual([]);
  });

  test('doctor fails without GOOGLE_CLOUD_PROJECT', () => {
    expect(() => soundSettings({})).toThrow('GOOGLE_CLOUD_PROJECT is not set; doctor needs it');
  });
});

test('a subscription that expires and a queue with an attempt limit are reported on Google Cloud only', () => {
  const limits = {
    subscriptions: [{ name: 'billing', found: { value: { ...found({}), expires: true } } }],
    attemptLimits: [{ queue: 'projects/shop/locations/l/queues/q', maxAttempts: 100 }],
  };
  expect(commands(limits)).toEqual([
    'gcloud pubsub subscriptions update billing --expiration-period=never --project=shop',
    `gcloud tasks queues update q --location=l ${queueFlags} --project=shop`,
  ]);
  expect(
    commands({ ...limits, place: { ...cloud, emulators: { pubsub: '127.0.0.1:8085' } } }),
  ).toEqual([]);
});
