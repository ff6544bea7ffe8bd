import { deadLetter, retry } from '../../../src/entry/index.ts';
import type { Setup } from './stage.ts';
import {
  addWorker,
  burst,
  deliver,
  fail,
  hang,
  kill,
  once,
  type Step,
  sweep,
  wait,
} from './steps.ts';
import type { Mode } from './worker.ts';

export type Scenario = Setup & {
  readonly title: string;
  /** If set, the scenario runs only with a stream, or only without. */
  readonly hasStream?: boolean;
  readonly steps: readonly Step[];
};

const twoAttempts = { retry: { attempts: 2, minMs: 5_000 } };
const lastAttempt = {
  onFirstMessage: fail,
  options: twoAttempts,
  steps: [deliver(1), wait(25), deliver(2), wait(6)],
};
const newEpoch = deliver(1, { attributes: { name: 'epoch2-m1', 'ptk-epoch': '2' } });

const scenarios: readonly Scenario[] = [
  { title: 'success', steps: [deliver(1), deliver(2)] },
  { title: 'duplicate', steps: [deliver(1), deliver(1), wait(2)] },
  {
    title: 'duplicate key with the next sequence number',
    hasStream: true,
    steps: [deliver(1), deliver(2, { attributes: { 'ptk-key': 'm1' } }), wait(2)],
  },
  {
    title: 'duplicate during a commit',
    commit: 'takes 3 s',
    steps: [deliver(1), deliver(1), wait(20)],
  },
  {
    title: 'duplicate at another worker during a commit',
    commit: 'takes 3 s',
    steps: [deliver(1), addWorker, deliver(1), wait(20)],
  },
  {
    title: 'conflict: the same key with another body',
    steps: [deliver(1), deliver(2, { text: 'y', attributes: { 'ptk-key': 'm1' } })],
  },
  { title: 'burst', steps: [burst, wait(10)] },
  { title: 'burst with a failure', onFirstMessage: once(fail), steps: [burst, wait(25)] },
  {
    title: 'early message whose predecessor follows soon',
    hasStream: true,
    steps: [deliver(1), deliver(3), deliver(2), wait(2)],
  },
  {
    title: 'early messages and drain',
    hasStream: true,
    steps: [deliver(3), deliver(2), wait(10), deliver(1), wait(2)],
  },
  {
    title: 'gap and sweep',
    hasStream: true,
    options: { fifo: { gapTimeoutMs: 30_000 } },
    variables: { FIFO_GAP_TIMEOUT_MS: '30000' },
    steps: [deliver(1), deliver(3), wait(130), sweep, deliver(2)],
  },
  {
    title: 'tombstone',
    hasStream: true,
    steps: [deliver(1, { text: '', attributes: { 'ptk-tombstone': 'cancelled' } }), deliver(2)],
  },
  { title: 'failure without retry', onFirstMessage: once(fail), steps: [deliver(1), wait(25)] },
  {
    title: 'failure with retry',
    options: twoAttempts,
    onFirstMessage: once(fail),
    steps: [deliver(1), wait(25)],
  },
  {
    title: 'failure with retry and an ordering key',
    hasStream: false,
    hasOrderingKey: true,
    options: twoAttempts,
    onFirstMessage: once(fail),
    steps: [deliver(1), deliver(2), wait(25)],
  },
  {
    title: 'the handler asks for a wait',
    onFirstMessage: once(() => retry({ delayMs: 20_000 })),
    steps: [deliver(1), wait(35)],
  },
  {
    title: 'the handler asks for a dead letter',
    onFirstMessage: () => deadLetter('refused'),
    steps: [deliver(1), deliver(2)],
  },
  {
    ...lastAttempt,
    title: 'last attempt: dead letter',
    hasStream: false,
    variables: { DEDUP_MAX_ATTEMPTS: '2' },
  },
  {
    ...lastAttempt,
    title: 'last attempt: dead letter',
    hasStream: true,
    options: { ...twoAttempts, fifo: { onPoison: 'deadLetter' } },
    variables: { FIFO_MAX_ATTEMPTS: '2', FIFO_ON_POISON: 'dead-letter' },
  },
  {
    ...lastAttempt,
    title: 'last attempt: block',
    hasStream: true,
    variables: { FIFO_MAX_ATTEMPTS: '2' },
  },
  {
    ...lastAttempt,
    title: 'last attempt: divert',
    hasStream: true,
    diverts: true,
    variables: { FIFO_MAX_ATTEMPTS: '2' },
  },
  {
    title: 'dead-letter policy',
    hasDeadLetterPolicy: true,
    onFirstMessage: fail,
    steps: [deliver(1), wait(55)],
  },
  { title: 'lost commit response', commit: 'loses its response', steps: [deliver(1), wait(15)] },
  {
    title: 'commit that exceeds the store timeout',
    commit: 'takes 11 s',
    steps: [deliver(1), wait(35)],
  },
  {
    title: 'conflict with another transaction',
    commit: 'is contended',
    steps: [deliver(1), wait(15)],
  },
  {
    title: 'expired lease',
    onFirstMessage: once(hang),
    steps: [deliver(1), kill, wait(50), addWorker, deliver(1), wait(45)],
  },
  { title: 'new epoch', hasStream: true, steps: [deliver(1), newEpoch, wait(10)] },
  {
    title: 'new epoch with follow',
    hasStream: true,
    options: { fifo: { onNewEpoch: 'follow' } },
    variables: { FIFO_ON_NEW_EPOCH: 'follow' },
    steps: [deliver(1), newEpoch, deliver(2), wait(2)],
  },
];

export const scenariosOf = (mode: Mode): Scenario[] =>
  scenarios.filter(
    ({ hasStream = mode.hasStream, options, variables, commit }) =>
      (commit !== 'is contended' || mode.handler.endsWith('transaction')) &&
      hasStream === mode.hasStream &&
      (mode.transport !== 'function' || !options || variables),
  );

const modesOf = (transport: Mode['transport'], ...handlers: Mode['handler'][]): Mode[] =>
  handlers.flatMap((handler) =>
    [false, true].map((hasStream) => ({ transport, handler, hasStream })),
  );

export const modes: readonly Mode[] = [
  ...modesOf('pull', 'plain', 'transaction', 'batch', 'batch-transaction'),
  ...modesOf('push', 'plain', 'transaction', 'batch'),
  ...modesOf('function', 'plain', 'transaction'),
];
