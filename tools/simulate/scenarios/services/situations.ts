import { type Fate, fatesIn } from './message-results.ts';
import type { Command, Outcome } from './outcome.ts';
import type { Item } from './plan.ts';

type Count = (outcome: Outcome) => number;

const fates =
  (applies: (fate: Fate, outcome: Outcome) => unknown): Count =>
  (outcome) =>
    fatesIn(outcome).filter((fate) => applies(fate, outcome)).length;

/** Handled messages that were numbered after another message of their stream name. */
const handledAfter = (applies: (earlier: Fate, fate: Fate, outcome: Outcome) => unknown): Count =>
  fates(
    (fate, outcome) =>
      fate.effect &&
      fatesIn(outcome).some(
        (one) =>
          one.item.stream === fate.item.stream &&
          one.atMs < fate.atMs &&
          applies(one, fate, outcome),
      ),
  );

const afterRestore = (applies: (outcome: Outcome) => unknown): Count =>
  handledAfter(
    (earlier, fate, outcome) =>
      earlier.isRolledBack && !fate.isRolledBack && earlier.line === fate.line && applies(outcome),
  );

const outlastsRest = (untilMsOf: (item: Item) => number | undefined): Count =>
  fates(
    ({ item, effect }, { plan: { setup } }) =>
      setup.idle &&
      effect &&
      item.atMs < setup.idle.untilMs &&
      (untilMsOf(item) ?? 0) >= setup.idle.untilMs,
  );

const continuesAfter = (kind: 'counter' | 'cursor'): Count =>
  fates(({ item, effect }, { expiries }) =>
    expiries.some(
      (one) =>
        one.kind === kind && one.name.includes(item.stream) && one.atMs < (effect?.atMs ?? 0),
    ),
  );

const parkedUnder =
  (suffix: string): Count =>
  (outcome) =>
    [...outcome.parkedUnder].filter((name) => name.includes(suffix)).length;

const commandsFor =
  (reason: Command['reason']): Count =>
  ({ commands }) =>
    commands.filter((one) => one.reason === reason).length;

export const situations: Readonly<Record<string, Count>> = {
  'a message is handled in a transaction': fates(({ effect }) => effect?.subscriber.transaction),
  'a message is handled in a batch': fates(({ effect }) => effect?.subscriber.isBatched),
  'a stream continues after a cancelled message': handledAfter(({ item }, _, { cancelled }) =>
    cancelled.has(item.id),
  ),
  'a stream continues after a rescheduled message': handledAfter(({ item }, _, { rescheduled }) =>
    rescheduled.has(item.id),
  ),
  'a new subscription joins a stream': handledAfter(
    (one, { line, subscriber }) => one.line === line && subscriber.late && !one.hasArrived,
  ),
  'a stream has two origins': handledAfter((one, { item }) => one.item.service !== item.service),
  'two origins have the same epoch': handledAfter(
    (one, { item, epoch }) => one.item.service !== item.service && one.epoch === epoch,
  ),
  'a message is parked under a further origin': parkedUnder('#origin-'),
  'a stream name is used on two topics': handledAfter(
    (one, { item }) => one.item.topic !== item.topic,
  ),
  'a stream continues after a wipe': handledAfter(
    (one, fate) =>
      one.isRolledBack &&
      one.item.service === fate.item.service &&
      one.item.topic === fate.item.topic &&
      one.line !== fate.line,
  ),
  'a stream continues after a confirmed restore': afterRestore(
    ({ plan }) => plan.setup.restore?.followUpAtMs,
  ),
  'a stream continues after an unconfirmed restore': afterRestore(
    ({ plan }) => !plan.setup.restore?.followUpAtMs,
  ),
  'a stream continues after a restore under running processes': afterRestore(
    ({ plan }) => !plan.setup.restore?.stopsProcesses,
  ),
  'a key recurs after a restore': ({ withReusedKey }) => withReusedKey.size,
  'a message is set aside after a restore': parkedUnder('#restored'),
  'a rolled-back message becomes a dead letter': fates(
    ({ isRolledBack, letter }) => isRolledBack && letter,
  ),
  "a restore of the subscriber's database undoes a message": ({ undone }) => undone.length,
  'a stream continues after its counter expired': continuesAfter('counter'),
  'a stream continues after its cursor expired': continuesAfter('cursor'),
  'a message is delayed for longer than the retention': outlastsRest(
    (item) => item.change?.toMs ?? item.dueMs,
  ),
  'a message is unpublished for longer than the retention': outlastsRest(
    (item) => item.unpublishedUntilMs,
  ),
  'a stream is blocked for longer than the retention': outlastsRest((item) => item.failsUntilMs),
  'the operator follows the diagnosis': commandsFor('advice'),
  'a stream continues after a message without a source': handledAfter(
    (one, { line, seq }, { plan: { setup } }) =>
      one.line === line && one.seq <= setup.unsourcedUpTo && seq > setup.unsourcedUpTo,
  ),
};

/** These are rare, so they are kept apart from the situations that must occur. */
export const rareSituations: Readonly<Record<string, Count>> = {
  'the operator skips a number that a restore erased': commandsFor('erased'),
  'the operator skips a number that a new subscription takes for delayed': commandsFor('predates'),
};
