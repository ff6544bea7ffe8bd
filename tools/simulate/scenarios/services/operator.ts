import { readProblems, thorough } from '../../../../src/operator/diagnosis/read-problems.ts';
import type { Sources } from '../../../../src/operator/diagnosis/sources.ts';
import { firestoreStore } from '../../../../src/shared/backends/firestore/store.ts';
import type { Problem } from '../../../../src/shared/core/diagnosis.ts';
import { type Cursor, cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import type { StreamPosition } from '../../../../src/shared/fifo/store.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { minute } from '../basic/plan.ts';
import { subscriptionPath } from '../teams/names.ts';
import type { Command, Numbering } from './outcome.ts';
import type { Subscriber } from './plan.ts';
import { confirmRestore } from './restores.ts';
import type { World } from './run.ts';

/** After this time, every delayed or late message has arrived. */
const patienceMs = 15 * minute;

function give(world: World, command: Omit<Command, 'atMs'>): void {
  const { action, subscription, stream, epoch, seq } = command;
  const { toolkit } = world.openApps('billing').find(({ machine }) => machine.isRunning()) ?? {};
  if (!toolkit) return;
  world.tell(() => `the operator says: ${action} ${seq} of ${stream} in ${subscription}`);
  world.seen.commands.push({ ...command, atMs: world.sinceMs() });
  const commands = {
    retry: () => toolkit.streams.resume(subscription, stream),
    skip: () => toolkit.streams.skip(subscription, stream, seq),
    reset: () => toolkit.streams.reset(subscription, stream, epoch === undefined ? {} : { epoch }),
  };
  commands[action]().catch(() => {});
}

function follow(world: World, { consumer, stream, key, diagnosis }: Problem): void {
  const { action, epoch, sequence: seq = 0, deadLetter, summary } = diagnosis;
  if (consumer === undefined || stream === undefined || deadLetter) return;
  world.seen.counts.diagnoses += 1;
  world.tell(() => `the diagnosis of ${stream} in ${consumer}: ${summary} (${action ?? 'wait'})`);
  // A retry is of no use before the handler is repaired. Two origins may share a position.
  const isUnrepaired = world.seen.numberings
    .filter((one) => one.epoch === epoch && one.seq === seq && one.key === (key ?? one.key))
    .some(({ item }) => world.sinceMs() < (item.failsUntilMs ?? 0));
  const command = { reason: 'advice', subscription: consumer, stream, epoch, seq } as const;
  if (action === 'skip' || action === 'reset' || (action === 'retry' && !isUnrepaired))
    give(world, { ...command, action });
  if (action !== 'confirm-restore') return;
  // The confirmation reaches billing only with the next message, and there may be none.
  if (world.seen.confirmedAtMs.length === 0) void confirmRestore(world);
  else give(world, { ...command, action: 'retry' });
}

/** A delayed message is expected until its due time, and after that until its release. */
const expectedUntilMs = ({ item, publications }: Numbering): number =>
  Math.max(item.dueMs ?? 0, item.change?.toMs ?? 0, ...publications.map(({ atMs }) => atMs));

/**
 * Whether a message predates a new subscription, which cannot tell it from a delayed message of the
 * same stream that was still expected (protocol 4.13).
 */
function isHiddenByDelay({ seen }: World, awaited: Numbering, { name, late }: Subscriber): boolean {
  const { publications, line, seq } = awaited;
  if (!late || publications.length === 0) return false;
  if (publications.some(({ takenBy }) => takenBy.has(subscriptionPath(name)))) return false;
  const createdAtMs = late.atMs - (late.aheadMs ?? 0);
  const delayed = seen.numberings.filter(
    (one) => one.line === line && one.item.dueMs !== undefined,
  );
  return (
    delayed.some((one) => one.seq >= seq && one.atMs < (seen.subscribedAtMs.get(name) ?? 0)) &&
    delayed.some((one) => expectedUntilMs(one) > createdAtMs)
  );
}

/** Asks the publisher about the numbers that streams wait for, and skips those that cannot come. */
function skipKnownGaps(world: World): void {
  const isErased = ({ isRolledBack, publications, item }: Numbering): boolean =>
    isRolledBack &&
    (publications.every(({ isTombstone }) => isTombstone) ||
      world.seen.letters.some(({ id }) => id === item.id));
  const { documents, all } = world.databases.billing;
  const streams = Map.groupBy(all<StreamPosition>('ptk-parked'), ({ consumer, stream }) =>
    cursorKeyOf(consumer, stream),
  );
  for (const [key, [parked]] of streams) {
    const subscriber = world.plan.setup.subscribers.find(({ name }) => name === parked?.consumer);
    if (!parked || !subscriber) continue;
    const { stream } = parked;
    const cursor: Partial<Cursor> = documents.get('ptk-cursors', key)?.fields ?? {};
    const { epoch = parked.epoch, last = 0 } = cursor;
    const seq = last + 1;
    const awaited = world.seen.numberings.filter(
      (one) => one.stream === stream.split('#')[0] && one.epoch === epoch && one.seq === seq,
    );
    // If two origins share the epoch, either may be the one that the stream waits for.
    const open = awaited.filter(
      ({ item }) => !world.seen.effects.some((one) => one.id === item.id && one.epoch === epoch),
    );
    const command = { action: 'skip', subscription: subscriber.name, stream, epoch, seq } as const;
    if (open.some(isErased) && open.every((one) => isErased(one) || one.item.service !== 'sales'))
      give(world, { ...command, reason: 'erased' });
    else if (open.some((one) => isHiddenByDelay(world, one, subscriber)))
      give(world, { ...command, reason: 'predates' });
  }
}

/** Billing's operator, whose tools see only billing's database, does what the diagnosis recommends. */
export async function startOperator(world: World): Promise<never> {
  const { plan, time, databases } = world;
  const { client, all } = databases.billing;
  const dice = world.diceOf('operator');
  const sources: Sources = {
    store: firestoreStore(client, time),
    clock: time,
    consumers: plan.setup.subscribers.map(({ name }) => name),
    limitsOf: () => ({ gapTimeoutMs }),
  };
  for (;;) {
    await time.pause(minute / 2 + dice.below(minute));
    if (
      all('ptk-parked').length === 0 &&
      !all<Cursor>('ptk-cursors').some(({ blocked }) => blocked)
    )
      continue;
    const { groups } = await readProblems(sources, thorough);
    for (const problem of groups.flatMap(({ problems }) => problems)) follow(world, problem);
    if (world.sinceMs() > plan.troubledMs + patienceMs) skipKnownGaps(world);
  }
}
