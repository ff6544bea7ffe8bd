import { expect, test } from 'vitest';
import { busySubscriptions, busyWavesOf } from '../busy-scenario.ts';
import { type Body, type Fault, heldStep, leaseMs, type Operation } from '../case.ts';
import { check, type History, type Rows } from '../checker.ts';
import type { Entry } from '../journal.ts';
import { loadOf, subscriptions } from '../load-scenario.ts';
import { sample, withEveryFault } from '../matrix.ts';
import { scenarios } from '../scenarios.ts';

const operation = (id: string, bodies: readonly Body[]): Operation => ({
  id,
  topic: 'ordered',
  kind: 'own transaction',
  bodies: bodies.map((body) => ({ stream: 's', ...body })),
});
const began = (operation: string): Entry => ({
  is: 'began',
  operation,
  worker: 'victim',
  atMs: 1_000,
});
const committed = (operation: string): Entry => ({ is: 'ended', operation, outcome: 'committed' });

/**
 * Journal entries for handled messages, one for each letter of `ids`. Sequence numbers are 1, 2, 3,
 * … in order of first appearance.
 */
const effectsOf = (subscription: string, ids: string) =>
  [...ids].map((id, place) => ({
    is: 'effect' as const,
    subscription,
    id,
    key: id,
    stream: 's',
    sequence: [...new Set(ids)].indexOf(id) + 1,
    worker: 'victim',
    call: `call ${place}`,
    atMs: 100_000,
  }));

type Changes = Partial<Pick<History, 'journal' | 'store' | 'publishedKeys'>> & {
  readonly operations?: readonly Operation[];
  readonly rows?: Partial<Rows>;
  readonly scenario?: Partial<History['scenario']>;
  /** If set, the journal ends with these entries, instead of those generated from `ids`. */
  readonly effects?: readonly Entry[];
};

const named = (...names: string[]) => subscriptions.filter(({ name }) => names.includes(name));

/**
 * Runs the checker on a history in which the messages `ids` were handled. By default, operation
 * `one` commits messages a and b, then `two` commits c, and `three` rolls back d.
 */
function findingsOf(subscription: string, ids: string, changes: Changes = {}): string[] {
  const {
    journal = [began('one'), committed('one'), began('two'), committed('two')],
    effects = effectsOf(subscription, ids),
    operations = [
      operation('one', [{ id: 'a' }, { id: 'b' }]),
      operation('two', [{ id: 'c' }]),
      operation('three', [{ id: 'd' }]),
    ],
    store = 'postgres',
    publishedKeys = [],
  } = changes;
  const calls = effects.flatMap((entry) => (entry.is === 'effect' ? entry.call : []));
  return check({
    scenario: { subscriptions: named(subscription), publishers: [operations], ...changes.scenario },
    journal: [...journal, ...effects],
    rows: { markers: ['one', 'two', ...calls], totals: {}, deadLetters: [], ...changes.rows },
    store,
    publishedKeys,
  }).map(({ kind }) => kind);
}

const [plain, inTransaction] = ['ordered-plain', 'ordered-transaction'];

test.each([
  ['a correct history', 'abc', []],
  ['a committed message without an effect', 'ab', ['lost']],
  ['an effect of a rolled-back publish', 'abcd', ['uncommitted']],
  ['a second effect', 'abbc', ['repeated']],
  ['a list that is handled out of order', 'bac', ['out of order']],
  ['a message that overtakes a finished publish', 'acb', ['out of order']],
])('%s, with and without a transaction', (_, ids, kinds) => {
  expect([findingsOf(plain, ids), findingsOf(inTransaction, ids)]).toEqual([kinds, kinds]);
});

test('overlapping publishes may be handled in either order, but only by sequence number', () => {
  const journal = [began('one'), began('two'), committed('one'), committed('two')];
  expect(findingsOf(inTransaction, 'cab', { journal })).toEqual([]);
  const inOrder = effectsOf(inTransaction, 'abc');
  const effects = [...inOrder.slice(2), ...inOrder.slice(0, 2)];
  expect(findingsOf(inTransaction, '', { journal, effects })).toEqual(['out of order']);
});

test('a message must have the sequence number that publish has returned', () => {
  const ended: Entry = { is: 'ended', operation: 'two', outcome: 'committed', sequences: [4] };
  expect(findingsOf(plain, 'abc', { journal: [began('two'), ended] })).toEqual(['out of order']);
});

test('a repeated key is handled once, and is promised if any of its publishes has committed', () => {
  const operations = [operation('three', [{ id: 'a' }]), operation('one', [{ id: 'a' }])];
  const found = (ids: string) => findingsOf(plain, ids, { operations, journal: [] });
  expect(['', 'a', 'aa'].map(found)).toEqual([['lost'], [], ['repeated']]);
});

test('a direct publish is promised without a row', () => {
  const operations = [{ ...operation('direct', [{ id: 'a' }]), kind: 'publish' as const }];
  expect(findingsOf(plain, '', { operations, journal: [committed('direct')] })).toEqual(['lost']);
});

test('an effect of a transaction that did not commit does not count', () => {
  const rows = { markers: ['one', 'two', 'call 0', 'call 2'] };
  expect(findingsOf(inTransaction, 'abbc', { rows })).toEqual(['lost']);
});

const kill = {
  is: 'fault',
  kind: 'kill',
  step: 'after Acknowledge',
  count: 1,
  worker: 'victim',
  atMs: 100_000,
} as const;

/** Runs the checker with `entry` inserted in the journal after the second handled message. */
const findingsWith = (entry: Entry, subscription = plain, ids = 'abbc', changes?: Changes) => {
  const effects: Entry[] = effectsOf(subscription, ids);
  return findingsOf(subscription, '', { ...changes, effects: effects.toSpliced(2, 0, entry) });
};

test('an aborted call excuses a repeat only after a recent fault of its worker or store', () => {
  const aborted = { is: 'aborted', call: 'call 1', worker: 'victim', beganAtMs: 100_000 } as const;
  const after = (...journal: Entry[]) => findingsOf(plain, 'abbc', { journal });
  expect(after(aborted)).toEqual(['repeated']);
  const cut = { ...kill, kind: 'cut after' } as const;
  expect(after(cut, aborted)).toEqual([]);
  expect(after({ ...cut, worker: 'other' }, aborted)).toEqual(['repeated']);
  expect(after({ ...cut, atMs: 0 }, aborted)).toEqual(['repeated']);
  expect(after({ ...kill, kind: 'server kill', worker: 'other' }, aborted)).toEqual([]);
});

test('a repeated effect is allowed only if the worker of the first call was interrupted during that call', () => {
  for (const entry of [kill, { ...kill, kind: 'freeze' }] as const) {
    expect(findingsWith(entry)).toEqual([]);
    expect(findingsWith(entry, inTransaction)).toEqual(['repeated']);
  }
  for (const other of [
    { worker: 'other' },
    { atMs: 100_001 + leaseMs },
    { kind: 'cut after' },
  ] as const)
    expect(findingsWith({ ...kill, ...other })).toEqual(['repeated']);
});

test('a kill may repeat the last commitEvery messages of a stream, once each', () => {
  expect(findingsWith(kill, plain, 'ababc')).toEqual(['repeated']);
  expect(findingsWith(kill, 'ordered-group', 'ababc')).toEqual([]);
  expect(findingsWith(kill, plain, 'abbbc')).toEqual(['repeated']);
});

test.each([
  ['kill', 'redis', ['repeated']],
  ['kill and flush Redis', 'redis', []],
  ['kill and flush Redis', 'two-tier', ['repeated']],
] as const)('a recorded message runs again after "%s" on %s', (kind, store, kinds) => {
  const scenario = { repeatsAt: /after effect/ };
  expect(findingsWith({ ...kill, kind }, plain, 'abbc', { store, scenario })).toEqual(kinds);
});

test.each([
  ['cancel', 'committed', 'a', ['uncommitted']],
  ['cancel', 'committed', '', []],
  ['cancel', 'refused', '', ['wrong outcome', 'lost']],
  ['reschedule', 'committed', 'a', ['early']],
  ['reschedule', 'refused', 'a', ['wrong outcome']],
] as const)('a %s is %s, and the effects are "%s"', (kind, outcome, ids, kinds) => {
  const operations = [
    operation('one', [{ id: 'a', delayMs: 1 }]),
    { ...operation('change', [{ id: 'a', delayMs: 99_001 }]), kind },
  ];
  const journal: Entry[] = [
    began('one'),
    began('change'),
    { is: 'ended', operation: 'change', outcome },
  ];
  expect(findingsOf(plain, ids, { operations, journal })).toEqual(kinds);
});

test('a delayed message may reach its topic twice only after a fault', () => {
  const twice = {
    operations: [operation('one', [{ id: 'a', delayMs: 1 }])],
    publishedKeys: ['a', 'a'],
  };
  expect(findingsOf(plain, 'a', twice)).toEqual(['repeated']);
  expect(findingsWith(kill, plain, 'a', twice)).toEqual([]);
});

test.each([
  ['123', []],
  ['12', ['lost']],
  ['1223', ['repeated']],
  ['1234', ['early']],
])('a recurring message runs as the occurrences %s', (keys, kinds) => {
  const operations = [operation('one', [{ id: 'a', everyMs: 30_000 }])];
  const effects = effectsOf(plain, keys).map((effect) => ({ ...effect, id: 'a' }));
  expect(findingsOf(plain, '', { operations, effects })).toEqual(kinds);
});

test.each([
  ['three', 'committed', ['wrong outcome']],
  ['one', 'rolled back', ['wrong outcome']],
  ['three', 'rolled back', []],
  ['one', 'unknown', []],
] as const)('the transaction %s is reported as %s', (operation, outcome, kinds) => {
  const journal: Entry[] = [{ is: 'ended', operation, outcome }];
  expect(findingsOf(plain, 'abc', { journal })).toEqual(kinds);
});

test.each([
  [99_000, []],
  [99_001, ['early']],
])('a message that runs after 99,000 ms and is delayed by %i', (delayMs, kinds) => {
  const operations = [operation('one', [{ id: 'a', delayMs }])];
  expect(findingsOf(plain, 'a', { operations })).toEqual(kinds);
});

test('a poison message has a dead letter and no effect, and no other message has a dead letter', () => {
  const operations = [operation('one', [{ id: 'a' }, { id: 'b', fate: 'poison' }])];
  const found = (ids: string, ...letters: (readonly [id: string, reason: string])[]) => {
    const deadLetters = letters.map(([id, reason]) => ({
      subscription: inTransaction,
      id,
      reason,
    }));
    return findingsOf(inTransaction, ids, { operations, rows: { deadLetters } });
  };
  expect(found('a', ['b', 'poison'])).toEqual([]);
  expect(found('a')).toEqual(['lost']);
  expect(found('ab', ['b', 'poison'])).toEqual(['uncommitted']);
  expect(found('a', ['b', 'conflict'])).toEqual(['dead letter']);
  expect(found('a', ['b', 'poison'], ['a', 'poison'])).toEqual(['dead letter']);
});

test('a serializable total must count every effect', () => {
  const mode = 'ordered-serializable';
  expect(findingsOf(mode, 'abc', { rows: { totals: { [mode]: 3 } } })).toEqual([]);
  expect(findingsOf(mode, 'abc', { rows: { totals: { [mode]: 2 } } })).toEqual(['not isolated']);
});

test.each([
  ['abc', []],
  ['ab', ['lost']],
  ['abcd', ['uncommitted']],
  ['acb', ['out of order']],
])('after a handler has sent a, b and c, the receiver handles %s', (ids, kinds) => {
  const [sender, receiver] = ['ordered-sender', 'sent-transaction'];
  const received = effectsOf(receiver, ids).map((one) => ({ ...one, id: `${sender}>${one.id}` }));
  const effects = [...effectsOf(sender, 'abc'), ...received];
  const scenario = { subscriptions: named(sender, receiver) };
  expect(findingsOf(sender, '', { scenario, effects })).toEqual(kinds);
});

test('a server error after the start must be one that the workload or a fault explains', () => {
  const error = (code: string): Entry => ({ is: 'error', code, text: 'refused' });
  const found = (...journal: Entry[]) => findingsOf(plain, 'abc', { journal });
  expect(found(error('40001'))).toEqual([]);
  expect(found(error('25001'), error('25001'))).toEqual(['server error']);
});

test('the seed determines the workload and the faults', () => {
  expect(loadOf(7, 1)).toEqual(loadOf(7, 1));
  expect(loadOf(7, 1)).not.toEqual(loadOf(8, 1));
});

test('a sample takes every scenario and every kind of fault before it repeats a scenario', () => {
  const cases = scenarios.flatMap((scenario) =>
    withEveryFault({ scenario, store: 'postgres' }, ['before COMMIT']),
  );
  const taken = sample(cases, scenarios.length, 1);
  const kindsOf = (list: typeof cases) => new Set(list.map(({ fault }) => fault?.kind));
  expect(new Set(taken.map(({ scenario }) => scenario)).size).toBe(scenarios.length);
  expect(kindsOf(taken)).toEqual(kindsOf(cases));
});

const held = (call: string, worker = 'victim'): Entry => ({ is: 'held', worker, call });
const hit = (kind: Fault['kind'], step = heldStep): Entry => ({
  is: 'fault',
  kind,
  step,
  count: 1,
  worker: 'victim',
  atMs: 0,
});

test.each([
  ['a kill that has ended a held run', true, [held('ended'), hit('kill')]],
  ['a lost response to the commit of a held run', true, [held('call 0'), hit('cut after')]],
  ['no fault', false, [held('ended')]],
  ['a fault at another step', false, [held('ended'), hit('kill', 'before COMMIT')]],
  ['a fault beside the held run', false, [held('ended', 'other'), hit('kill')]],
  ['a held run that commits despite a kill', false, [held('ended'), held('call 0'), hit('kill')]],
  ['a lost response without a commit', false, [held('ended'), hit('cut after')]],
])('a busy history with %s passes: %s', (_, passes, entries) => {
  const effects = [...entries, ...effectsOf(inTransaction, 'abc')];
  expect(findingsOf(inTransaction, 'abc', { effects, scenario: { isBusy: true } })).toEqual(
    passes ? [] : ['not cut short'],
  );
});

test('in four laps of the busy load, each fault but the failover meets each subscription', () => {
  const waves = busyWavesOf(1, 4).filter(({ fault }) => fault.kind !== 'failover');
  const topics = [...Map.groupBy(waves, ({ fault }) => fault.kind).values()].map((same) =>
    same.map(({ topic }) => topic).sort(),
  );
  expect(topics).toEqual(Array(8).fill(busySubscriptions.map(({ topic }) => topic).sort()));
});
