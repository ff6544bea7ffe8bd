import { describe, expect, test } from 'vitest';
import { configOf } from '../../../src/runtime/config/config.ts';
import { resolveSettings } from '../../../src/runtime/config/resolve-settings.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import type {
  DelayRegistration,
  Registration,
  SubscriptionRegistration,
} from '../../../src/shared/backends/store/services.ts';
import { registrationKeyOf } from '../../../src/shared/registry/decide.ts';
import { readRegistry } from '../../../src/shared/registry/registry.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const [minuteMs, dayMs] = [60_000, 86_400_000];
const [a, b, c] = ['a', 'b', 'c'].map((name) => `projects/p/locations/l/queues/${name}`) as [
  string,
  string,
  string,
];
const service = {
  program: 'connect',
  name: '',
  revision: '',
  version: '1',
  project: 'p',
  queues: [],
  deadLetterTopic: '',
};
const atUrl = { url: 'https://shop.example.com', account: 'tasks@p.iam.gserviceaccount.com' };

function subscribing(
  more: Partial<SubscriptionRegistration> = {},
  deadLetterTopic = '',
): Registration {
  const facts = {
    consumer: 'billing',
    name: 'billing',
    topic: '',
    delivery: 'pull',
    policyTopic: '',
    gapTimeoutMs: 1,
  } as const;
  return {
    service: { ...service, deadLetterTopic },
    subscription: { ...facts, keys: 'database', storesDeadLetters: true, ...more },
    delays: null,
  };
}
const delaying = (
  queue: string,
  release: DelayRegistration['release'],
  drainingQueues: string[] = [],
): Registration => ({
  service,
  subscription: null,
  delays: { queues: [queue], drainingQueues, release },
});

const read = (records: readonly unknown[], ageMs = 0, limit?: number) =>
  readRegistry(
    {
      services: {
        list: async (most) =>
          records
            .slice(0, most)
            .map((record) => ({ record, version: '', writtenAtMs: 0, nowMs: ageMs })),
      },
    },
    limit,
  );

describe('reading the registry', () => {
  test.each<[SubscriptionRegistration['delivery'], number, string | undefined]>([
    ['pull', 14 * minuteMs, 'up'],
    ['pull', 15 * minuteMs, 'down'],
    ['pull', 400 * dayMs, 'down'],
    ['push', 400 * dayMs, 'idle'],
  ])('a %s subscription last seen %i ms ago is %s', async (delivery, ageMs, status) => {
    expect((await read([subscribing({ delivery })], ageMs)).subscriptions[0]?.status).toBe(status);
  });

  test.each<[string, unknown]>([
    ['a later format', { ...subscribing(), v: 2 }],
    ['no members', {}],
    ['no object', null],
    ['a queue that is no full name', delaying('a', atUrl)],
    ['a terminal escape in a queue', delaying('projects/\x1b[2J/locations/l/queues/q', atUrl)],
    ['a release that is no HTTP URL', delaying(a, { ...atUrl, url: 'file:///x' })],
    ['a release without its account', delaying(a, { url: atUrl.url } as never)],
    ['a bad dead-letter topic', subscribing({}, 'a b')],
    ['no consumer', subscribing({ consumer: '' })],
  ])('a record with %s is counted and left out', async (_, record) => {
    expect(await read([record, subscribing()])).toMatchObject({
      unreadable: 1,
      delays: [],
      subscriptions: [{ consumer: 'billing' }],
    });
  });

  test('added members are ignored, and a bad label is dropped', async () => {
    const later = {
      ...subscribing({ keys: 'new' as never }),
      added: 1,
      service: { ...service, name: 'a\nb', added: 1 },
    };
    expect((await read([later])).subscriptions).toMatchObject([
      { keys: 'custom', service: { name: '' } },
    ]);
  });

  test('a truncated list sets isMore', async () => {
    expect(await read([subscribing(), subscribing(), subscribing()], 0, 2)).toMatchObject({
      isMore: true,
      reads: 3,
    });
  });

  test('a named service replaces its own record, and two unnamed ones do not replace each other', () => {
    const named = (one: Registration) =>
      registrationKeyOf({ ...one, service: { ...service, name: 'shop' } });
    expect(named(delaying(a, atUrl))).toBe(named(delaying(b, { service: '' })));
    expect(registrationKeyOf(delaying(a, atUrl))).not.toBe(
      registrationKeyOf(delaying(a, { service: '' })),
    );
  });
});

describe('settings from the registry', () => {
  const resolved = async (
    records: readonly Registration[],
    variables: Record<string, string> = {},
  ) =>
    resolveSettings(
      configOf('console', { GOOGLE_CLOUD_PROJECT: 'p', ...variables }),
      await read(records),
    );
  const two = [delaying(a, atUrl), delaying(b, { service: 'release' }, [c])];
  const shared = [delaying(a, atUrl), delaying(a, { service: '' })];

  test.each<[string, Registration[], Record<string, string>, string, string, object]>([
    ['each queue has its own release', two, {}, a, a, atUrl],
    ['a draining queue hands over to its service', two, {}, c, b, { service: 'release' }],
    [
      'both names of the default service agree',
      [delaying(a, { service: 'default' }), delaying(a, { service: '' })],
      {},
      a,
      a,
      { service: '' },
    ],
    [
      'a variable overrides the only release',
      [delaying(a, atUrl)],
      { RELEASE_SERVICE: 'x' },
      a,
      a,
      { service: 'x' },
    ],
    [
      'RELEASE_SERVICE selects the release service of a shared queue',
      shared,
      { RELEASE_SERVICE: 'default' },
      a,
      a,
      { service: 'default' },
    ],
    [
      'both variables override',
      two,
      { TASK_QUEUES: a, RELEASE_SERVICE: 'x' },
      a,
      a,
      { service: 'x' },
    ],
    [
      'variables alone move a message',
      [],
      { TASK_QUEUES: b, RELEASE_SERVICE: 'x' },
      a,
      b,
      { service: 'x' },
    ],
  ])('%s', async (_, records, variables, queue, chosen, release) => {
    const { queueOf, releaseOf } = await resolved(records, variables);
    expect([queueOf({ id: 'i', queue }), releaseOf(chosen)]).toEqual([chosen, release]);
  });

  test.each<[string, Registration[], Record<string, string>, string]>([
    ['a queue that two releases share', shared, {}, 'several release services'],
    ['a queue that nobody has registered', [delaying(b, atUrl)], {}, 'TASK_QUEUES is not set'],
    ['a queue without a known release', [], { TASK_QUEUES: a }, 'set RELEASE_SERVICE'],
    [
      "a move into another service's queue",
      two,
      { TASK_QUEUES: b },
      'belongs to a release service other than',
    ],
    [
      "another service's release",
      two,
      { RELEASE_SERVICE: 'release' },
      'belongs to another release',
    ],
    [
      "another service's queue and release",
      two,
      { TASK_QUEUES: b, RELEASE_SERVICE: 'release' },
      'belongs to another release',
    ],
    [
      "Google Cloud for an emulator's data",
      two,
      { FIRESTORE_EMULATOR_HOST: '127.0.0.1:1' },
      'CLOUD_TASKS_EMULATOR_HOST',
    ],
  ])('no task is created with %s', async (_, records, variables, text) => {
    const { queueOf } = await resolved(records, variables);
    expect(() => queueOf({ id: 'i', queue: a })).toThrow(text);
  });

  test("the dead-letter topic is that of the message's subscription", async () => {
    const { deadLetterTopicOf } = await resolved([
      subscribing({}, 'own'),
      subscribing({ name: 'old', policyTopic: 'policy' }),
    ]);
    expect(
      ['billing', 'projects/p/subscriptions/old'].map((name) => deadLetterTopicOf('billing', name)),
    ).toEqual(['own', 'policy']);
    expect(deadLetterTopicOf('shipping')).toBeUndefined();
    expect(() => deadLetterTopicOf('billing', 'deleted')).toThrow('--dead-letter-topic');
  });
});

describe('in virtual time', () => {
  const registered = (firestore: Parameters<typeof firestoreStore>[0]) =>
    firestoreStore(firestore, { ...manualSystem().clock, nowMs: () => 0 });

  test.each([1, 8])(
    '%i instances of a service write its record about every five minutes',
    async (instances) => {
      const { start, settled, advance } = virtualService();
      let writes = 0;
      for (let index = 0; index < instances; index++) {
        const instance = start();
        instance.afterCall = (what) =>
          (writes += Number(what.startsWith('the write of ptk-services/')));
        await settled(instance.ptk.subscribe('orders', () => {}));
        await advance(7_000);
      }
      await advance(120 * minuteMs);
      expect(writes).toBeGreaterThanOrEqual(20);
      expect(writes).toBeLessThanOrEqual(25);
    },
  );

  test('messages add no write, and a publisher renews only while it publishes', async () => {
    const { start, settled, advance } = virtualService();
    const { ptk, firestore } = start();
    const revisions = async () =>
      (await settled(registered(firestore).services.list(9))).map(
        ({ record }) => Object(record).rev,
      );
    for (let index = 0; index < 20; index++) await settled(ptk.publish('orders', { text: 'a' }));
    await advance(60 * minuteMs);
    expect(await revisions()).toEqual([1]);
    await settled(ptk.publish('orders', { text: 'a' }));
    expect(await revisions()).toEqual([2]);
  });

  test.each([
    ['refuses', () => Promise.reject(Object.assign(new Error('denied'), { code: 7 }))],
    ['never answers', () => new Promise(() => {})],
  ])('a registry that %s stops nothing, is reported once, and is tried again', async (_, fault) => {
    const { start, settled, advance, warnings } = virtualService();
    const instance = start();
    instance.afterCall = (what) => (what.includes('ptk-services/') ? fault() : undefined);
    const got: string[] = [];
    await settled(instance.ptk.subscribe('orders', (message) => void got.push(message.text())));
    await settled(instance.ptk.publish('orders', { text: 'a' }));
    await advance(1_000);
    expect(got).toEqual(['a']);
    await advance(30 * minuteMs);
    expect(warnings).toEqual([expect.stringContaining('service not registered')]);
    instance.afterCall = () => {};
    await advance(3 * minuteMs);
    expect(
      (await settled(readRegistry(registered(instance.firestore)))).subscriptions,
    ).toMatchObject([{ name: 'orders', status: 'up' }]);
  });

  test('a closed subscription is down after 15 minutes', async () => {
    const { start, settled, advance } = virtualService();
    const { ptk, firestore } = start();
    const [closed] = await settled(
      Promise.all(['old', 'orders'].map((name) => ptk.subscribe(name, () => {}))),
    );
    await settled(Promise.resolve(closed?.close()));
    await advance(16 * minuteMs);
    expect(
      (await settled(readRegistry(registered(firestore)))).subscriptions.map(
        ({ status }) => status,
      ),
    ).toEqual(['down', 'up']);
  });
});
