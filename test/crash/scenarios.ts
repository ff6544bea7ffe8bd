import {
  type Body,
  leaseMs,
  type Operation,
  type Scenario,
  type Subscription,
  sentTopic,
} from './case.ts';

const topic = 'orders';
type Call = Omit<Operation, 'id'>;
type Definition = Partial<Omit<Scenario, 'publishers'>> & {
  readonly handler?: Omit<Subscription, 'name' | 'topic'>;
  readonly calls: readonly Call[];
  /** The calls of a second publisher. */
  readonly meanwhile?: readonly Call[];
};

const call = (kind: Call['kind'], bodies: readonly Body[], more?: Partial<Call>): Call => ({
  kind,
  topic,
  bodies,
  ...more,
});
const publish = (...bodies: readonly Body[]) => call('publish', bodies);

const define = (definitions: Readonly<Record<string, Definition>>): Scenario[] =>
  Object.entries(definitions).map(([name, { handler, calls, meanwhile = [], ...more }]) => ({
    name,
    stores: ['firestore', 'postgres'],
    subscriptions: [
      { name: 'billing', topic, ...handler },
      ...(handler?.sends ? [{ name: 'shipping', topic: sentTopic, transaction } as const] : []),
    ],
    publishers: [calls, meanwhile].map((list, publisher) =>
      list.map((operation, index) => ({ ...operation, id: `operation-${publisher}.${index}` })),
    ),
    ...more,
  }));

const transaction = true;
const single = { id: 'single' };
const first = { id: 'first', stream: 'a' };
const second = { id: 'second', stream: 'a' };
const third = { id: 'third', stream: 'a' };
const failures = ['error', 'retry'] as const;

const dedup = define({
  key: {
    stores: ['firestore', 'redis', 'two-tier', 'postgres'],
    calls: [publish(single)],
    // The handler may run twice after a fault between its effect and the write of the dedup record.
    // The publisher runs concurrently, so its `Publish` steps can fall in that window too.
    repeatsAt: /after effect|before .*(dedup|Redis)|Publish/,
  },
  'renewed lease': {
    stores: ['firestore', 'redis', 'two-tier', 'postgres'],
    calls: [publish({ ...single, workMs: leaseMs / 2 })],
  },
  transaction: { handler: { transaction }, calls: [publish(single)] },
  retry: { handler: { retry: true }, calls: [publish({ ...single, failures })] },
  'transactional retry': {
    stores: ['postgres'],
    handler: { transaction, retry: true },
    calls: [publish({ ...single, failures })],
  },
  'dead letter': {
    handler: { transaction },
    calls: [publish({ ...single, fate: 'retried' }), call('retry dead letters', [single])],
  },
  serializable: {
    stores: ['postgres'],
    handler: { transaction, serializable: true },
    calls: [publish({ id: 'left', workMs: 10_000 }, { id: 'right', workMs: 10_000 })],
  },
});

/** The later messages are acked before the first is published, so the database has their only copy. */
const firstComesLast = [
  call('publish without toolkit', [
    { ...second, sequence: 2 },
    { ...third, sequence: 3 },
  ]),
  call('publish without toolkit', [{ ...first, sequence: 1 }], { waitMs: 15_000 }),
];

/** The rollback must leave neither a message nor a gap. */
const rollbackThenCommit = (kind: Call['kind']) => [
  call(kind, [{ id: 'rolled-back', stream: 'a' }], { rollsBack: true }),
  call(kind, [first, second, single], { isSplit: true }),
  publish(third),
];

/**
 * A scenario in which an older transaction commits after the outbox relay has published the message
 * of a newer one.
 */
const lateCommit: Definition = {
  stores: ['postgres'],
  handler: { transaction },
  calls: [call('own transaction', [first, single], { holdMs: 20_000 })],
  meanwhile: [call('own transaction', [{ id: 'newer', stream: 'b' }], { waitMs: 5_000 })],
};

/** While the slow first message runs, two more queue up behind it, of which one fails. */
const group = publish({ ...first, workMs: 3_000 }, second, { ...third, failures: ['error'] });

const fifo = define({
  stream: { calls: [publish(first), publish(second, third)] },
  'compact stream': { numbering: 'compact', calls: [publish(first), publish(second, third)] },
  'compact transactional stream': {
    stores: ['postgres'],
    numbering: 'compact',
    handler: { transaction, retry: true },
    calls: [call('ptk.transaction', [first, { ...second, failures: ['error'] }, third])],
  },
  'transactional stream': { handler: { transaction }, calls: [publish(first, second)] },
  parking: { calls: firstComesLast },
  'transactional parking': { handler: { transaction }, calls: firstComesLast },
  batch: { handler: { batch: true }, calls: [publish(single, first, second)] },
  'transactional batch': {
    handler: { batch: true, transaction },
    calls: [publish(single, first, second)],
  },
  'failing batch': {
    stores: ['postgres'],
    handler: { batch: true, transaction, retry: true },
    calls: [publish({ ...single, failures: ['error'] }, first, { ...second, failures }, third)],
  },
  'failure at the head': {
    stores: ['postgres'],
    handler: { transaction, retry: true },
    calls: [publish({ ...first, failures }), call('publish', [second], { waitMs: 15_000 })],
  },
  group: { handler: { commitEvery: 5 }, calls: [group] },
  'transactional group': { handler: { commitEvery: 5, transaction }, calls: [group] },
  'retry in a stream': {
    handler: { transaction, retry: true },
    calls: [publish({ ...first, failures }, second)],
  },
  poison: { calls: [publish({ ...first, fate: 'poison' }, second)] },
  skip: {
    handler: { attempts: 3 },
    calls: [publish({ ...first, fate: 'skipped' }, second), call('skip', [first])],
  },
  send: { handler: { transaction, sends: true }, calls: [publish(first)] },
  outbox: { handler: { transaction }, calls: rollbackThenCommit('own transaction') },
  'managed outbox': { handler: { transaction }, calls: rollbackThenCommit('ptk.transaction') },
  'repeated publish': {
    handler: { transaction },
    calls: [call('own transaction', [first]), call('own transaction', [first, second])],
  },
  'late commit': lateCommit,
  'polled late commit': { ...lateCommit, listen: false },
});

/**
 * The clock advances in whole seconds, so the extra millisecond reveals a message that is published
 * a millisecond early.
 */
const soon = { id: 'delayed', delayMs: 4_001 };
const later = { ...soon, delayMs: 20_001 };
const soonInStream = { ...soon, stream: 'a' };
const recurring = { id: 'recurring', everyMs: 60_000 };

const delay = define({
  delay: { calls: [publish(soon)] },
  'large delay': { calls: [publish({ ...soon, isLarge: true })] },
  'transactional delay': { handler: { transaction }, calls: [call('own transaction', [soon])] },
  'delay in a stream': { calls: [publish(soonInStream, second)] },
  cancel: { calls: [publish(soonInStream, second), call('cancel', [soon])] },
  'cancel at the release': {
    calls: [publish(soonInStream, second), call('cancel', [soon], { waitMs: soon.delayMs })],
  },
  postpone: { calls: [publish(soon), call('reschedule', [later])] },
  'bring forward': {
    calls: [publish({ ...soon, delayMs: 86_400_000 }), call('reschedule', [soon])],
  },
  recurrence: { calls: [call('schedule', [recurring]), call('cancel', [recurring])] },
});

export const scenariosByFeature = { dedup, fifo, delay };
export const scenarios = Object.values(scenariosByFeature).flat();

/** @throws Error for an unknown name */
export function scenarioOf(name: string): Scenario {
  const found = scenarios.find((scenario) => scenario.name === name);
  if (found) return found;
  const names = scenarios.map((scenario) => scenario.name).join(', ');
  throw new Error(`there is no scenario "${name}"; there are: ${names}`);
}
