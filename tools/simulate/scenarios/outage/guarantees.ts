import { mayRepeat } from '../../checks/allowed-repeats.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { hasNoCopies, isCalm } from '../../engine/fault-plan.ts';
import type { Machine } from '../../engine/machine.ts';
import { currentLibrary } from '../../toolkit/library.ts';
import { minute, startMs } from '../basic/plan.ts';
import { commandOf, type Effect, effectsOf, type Outcome, type Run } from './outcome.ts';
import { type Act, healthyAtMs, type Item } from './plan.ts';

/** A pause or a replay is known to every worker after this time. */
export const effectiveMs = 10_000;

function isErased(outcome: Outcome, { id, stream, atMs, isByOperator }: Item): boolean {
  const { target } = outcome.plan.setup.acts.find((act) => act.kind === 'erase') ?? {};
  if (!target || isByOperator || atMs > (commandOf(outcome, 'erase')?.doneAtMs ?? 0)) return false;
  return 'key' in target ? target.key === id : target.stream === stream;
}

const isLost = (outcome: Outcome, item: Item) =>
  item.isRejected || item.isDeclined || outcome.purged.has(item.id) || isErased(outcome, item);

/** Removes the duplicate effects that a fault excuses. */
const distinct = ({ plan }: Outcome, effects: readonly Effect[]): Effect[] =>
  effects.filter((effect, index) => {
    const isRepeated = effects.slice(index + 1).some(({ id }) => id === effect.id);
    return !isRepeated || plan.setup.transaction || isCalm(plan) || !mayRepeat(effect, plan);
  });

/** How often a message may have its effect. Each try of the command may replay it. */
function allowedEffects(outcome: Outcome, item: Item): number {
  const replay = commandOf(outcome, 'replay');
  const fromMs = replayedFromMs(outcome);
  if (!replay || item.atMs > replay.doneAtMs) return 1;
  const isEarlier = outcome.published.every(({ id, atMs }) => id !== item.id || atMs < fromMs);
  // A message behind a delayed message was handled later than it was published.
  const isHeldBack = outcome.plan.items.some(
    ({ stream, delayMs }) => delayMs && stream === item.stream,
  );
  return isEarlier && !excused('replayBehindDelay', isHeldBack) ? 1 : 1 + replay.tries;
}

const replayedFromMs = ({ plan }: Outcome): number =>
  plan.setup.acts.find((act) => act.kind === 'replay')?.fromMs ?? Number.POSITIVE_INFINITY;

/** Whether `skip --all` may have skipped a message: it has failed, so it was the head of its stream. */
const isSkipped = ({ plan: { setup }, runs }: Outcome, { id }: Item): boolean =>
  skipsAll(setup) && runs.some((run) => run.id === id && run.beganAtMs < setup.downUntilMs);

/** Crashes block a stream too. Their runs may have had effects. */
const isSkippedAfterCrashes = ({ plan: { setup }, runs }: Outcome, { id }: Item): boolean =>
  skipsAll(setup) && runs.filter((run) => run.id === id).length === setup.maxAttempts;

const skipsAll = ({ acts }: Outcome['plan']['setup']): boolean =>
  acts.some((act) => act.kind === 'unblock' && act.by === 'skipAll');

function onceEach(outcome: Outcome) {
  return each(outcome.plan.items, (item) => {
    const { length } = distinct(outcome, effectsOf(outcome, item));
    if (length > allowedEffects(outcome, item)) return `${item.id} was handled ${length} times`;
    if (isLost(outcome, item)) return false;
    const letter = outcome.letters.find(({ id }) => id === item.id);
    if (letter && isSkipped(outcome, item)) return length > 0 && `${item.id} was skipped, and ran`;
    if (letter?.reason === 'skipped' && isSkippedAfterCrashes(outcome, item)) return false;
    if (letter) return `${item.id} became a dead letter (${letter.reason})`;
    return length === 0 && `${item.id} was never handled`;
  });
}

/** Whether the replay of a stream may leave out a message that had been handled. */
function mayOmit(outcome: Outcome, { id }: Effect): boolean {
  const item = outcome.plan.items.find((one) => one.id === id);
  const publishedAtMs = outcome.published.find((one) => one.id === id)?.atMs ?? 0;
  return (
    publishedAtMs < replayedFromMs(outcome) ||
    excused('notRetained', publishedAtMs < outcome.plan.setup.retainedFromMs) ||
    (item !== undefined && isErased(outcome, item))
  );
}

/** Whether a stream has passed a handled message in a replay, other than by a cancellation. */
function hasGap(outcome: Outcome, effects: readonly Effect[]): boolean {
  const cancelledAtMs = commandOf(outcome, 'cancelReplay')?.beganAtMs;
  return effects.some(({ seq }, index) => {
    const { seq: nextSeq = Infinity, beganAtMs = Infinity } = effects[index + 1] ?? {};
    if (cancelledAtMs !== undefined && beganAtMs >= cancelledAtMs) return false;
    const isPassed = (one: Effect, at: number) =>
      one.seq > seq && one.seq < nextSeq && (at > index || !mayOmit(outcome, one));
    return effects.some(isPassed);
  });
}

/** A stream goes back only in a replay, and then runs all its later messages again. */
function inOrder(outcome: Outcome) {
  const { effects, published, plan } = outcome;
  const replay = commandOf(outcome, 'replay');
  const streams = Map.groupBy(
    effects.filter(({ stream }) => stream !== undefined),
    ({ stream }) => stream,
  );
  const keys = Map.groupBy(
    plan.items.filter(({ orderingKey }) => orderingKey),
    ({ orderingKey }) => orderingKey,
  );
  const firstIn = (all: readonly { id: string }[], { id }: Item) =>
    all.findIndex((one) => one.id === id);
  return together(
    each([...streams], ([stream, all]) => {
      const seqs = all.map(({ seq }) => seq);
      const back = pairsOf(all).filter(([before, after]) => after.seq < before.seq);
      const isWrong = back.length > (replay?.tries ?? 0) || hasGap(outcome, all);
      return isWrong && `stream ${stream} was handled in the order ${seqs}`;
    }),
    each(
      [...keys.values()].flatMap((items) =>
        pairsOf(items.toSorted((a, b) => firstIn(published, a) - firstIn(published, b))),
      ),
      ([before, after]) =>
        firstIn(effects, after) >= 0 &&
        firstIn(effects, after) < firstIn(effects, before) &&
        `${after.id} was handled before ${before.id}`,
    ),
  );
}

const nothingLeft = ({ left }: Outcome) =>
  each(Object.entries(left), ([what, count]) => count > 0 && `${what} left: ${count}`);

/** The guarantees that hold after every incident. */
const recovered = (aim: Outcome['plan']['setup']['aim'], outcome: Outcome) =>
  outcome.plan.setup.aim === aim
    ? together(onceEach(outcome), inOrder(outcome), nothingLeft(outcome))
    : together();

/** Whether a worker of the previous release failed to read the directives, and so kept its last copy. */
export const keptStaleCopy = (
  { library, badCalls }: Machine,
  fromMs: number,
  untilMs: number,
): boolean =>
  excused(
    'staleInPreviousRelease',
    library !== currentLibrary &&
      badCalls.some(
        ({ what, atMs }) =>
          what.includes('ptk-directives') &&
          atMs - startMs >= fromMs - 2 * effectiveMs &&
          atMs - startMs <= untilMs,
      ),
  );

/** Whether a worker may have begun a run without knowing of a command. */
export const mayNotHaveKnown = ({
  machine,
  beganAtMs,
}: Pick<Run, 'machine' | 'beganAtMs'>): boolean =>
  keptStaleCopy(machine, beganAtMs, beganAtMs) ||
  excused(
    'frozenBeforeStart',
    machine.thaws.some(
      (atMs) => atMs - startMs <= beganAtMs && beganAtMs <= atMs - startMs + effectiveMs,
    ),
  );

function pauseHolds(outcome: Outcome) {
  const [paused, resumed] = [commandOf(outcome, 'pause'), commandOf(outcome, 'resume')];
  if (!paused || !resumed) return together();
  const isPaused = (atMs: number) =>
    atMs > paused.doneAtMs + effectiveMs && atMs < resumed.beganAtMs;
  return together(
    each(
      outcome.runs,
      (run) =>
        isPaused(run.beganAtMs) &&
        !mayNotHaveKnown(run) &&
        `${run.machine.name} began ${run.id} ${run.beganAtMs - paused.doneAtMs} ms into the pause`,
    ),
    // A wake-up must not be rejected during a pause, because a queue drops a task that keeps
    // failing.
    each(
      isCalm(outcome.plan) && outcome.plan.disasters.length === 0
        ? outcome.rejectedWakeUpsAtMs
        : [],
      (atMs) => isPaused(atMs) && `a wake-up was rejected at ${atMs} ms, during the pause`,
    ),
  );
}

/** The messages from the replayed time on that were done before the command must run again. */
function runsAgain(outcome: Outcome) {
  const replay = commandOf(outcome, 'replay');
  if (!replay || commandOf(outcome, 'cancelReplay')) return together();
  const settledMs = replay.beganAtMs - outcome.plan.setup.leaseMs;
  // A run is not done until its record is written, which a freeze can delay beyond the command.
  const isUnfinished = ({ machine: { stops, thaws }, atMs }: Effect) =>
    stops.includes(startMs + atMs) &&
    (thaws.find((thawMs) => thawMs > startMs + atMs) ?? 0) > startMs + replay.beganAtMs;
  const replayed = outcome.plan.items.filter(
    (item) =>
      item.atMs + (item.delayMs ?? 0) >=
        Math.max(replayedFromMs(outcome), outcome.plan.setup.retainedFromMs) &&
      !isErased(outcome, item) &&
      (item.stream === undefined || replay.passed.includes(item.id)) &&
      effectsOf(outcome, item).some(
        (effect) => effect.atMs < settledMs && !excused('frozenAtReplay', isUnfinished(effect)),
      ),
  );
  return each(
    replayed,
    (item) =>
      effectsOf(outcome, item).every(({ atMs }) => atMs < replay.beganAtMs) &&
      `${item.id} was not replayed`,
  );
}

/** The effects of the runs that began after a command, in workers that knew of the command. */
const effectsAfter = (outcome: Outcome, kind: Act['kind']): Effect[] =>
  distinct(outcome, outcome.effects).filter(
    (effect) =>
      effect.beganAtMs >
        (commandOf(outcome, kind)?.doneAtMs ?? Number.POSITIVE_INFINITY) + effectiveMs &&
      !mayNotHaveKnown(effect),
  );

/** Stored work does not run ahead of the replay, and then again within it. */
const onceAfterCommand = (outcome: Outcome) =>
  each(
    [...Map.groupBy(effectsAfter(outcome, 'replay'), ({ id }) => id)],
    ([id, { length }]) => length > 1 && `${id} was handled ${length} times after the command`,
  );

/**
 * Checks only streams: a message without a stream may have been reopened before the cancellation,
 * and a waiting run may still start.
 */
function stopsWhenCancelled(outcome: Outcome) {
  if (!commandOf(outcome, 'cancelReplay')) return together();
  const wasHandled = ({ id }: Item | Effect) => commandOf(outcome, 'replay')?.passed.includes(id);
  const streams = new Set(outcome.plan.items.filter(wasHandled).map(({ stream }) => stream));
  const replayed = effectsAfter(outcome, 'cancelReplay').filter(wasHandled);
  return each([...streams], (stream) => {
    const { length } = replayed.filter((effect) => effect.stream === stream);
    return length > 1 && `stream ${stream} replayed ${length} messages after the cancellation`;
  });
}

const sendsOnce = ({ sent }: Outcome) =>
  each(
    [...Map.groupBy(new Set(sent), (text) => text.split(' ')[0])],
    ([id, { length }]) => length > 1 && `${id} sent ${length} different messages under one key`,
  );

function staysRemoved(outcome: Outcome) {
  const { plan, discarded, runs, letters } = outcome;
  const doneAtMs = commandOf(outcome, 'discard')?.doneAtMs;
  if (doneAtMs === undefined) return together();
  return each(
    plan.items.filter((item) => discarded.has(item.id) || isErased(outcome, item)),
    ({ id }) => {
      const later = runs.filter((run) => run.id === id && run.beganAtMs > doneAtMs);
      if (later.some((run) => !mayNotHaveKnown(run))) return `${id} ran after it was removed`;
      return letters.some((letter) => letter.id === id) && `${id} is a dead letter again`;
    },
  );
}

/** By this time, every stream is blocked, and its later messages are parked. */
const blockedAfterMs = 7 * minute;

function restsWhileBlocked({ plan, runs, streamWritesAtMs }: Outcome) {
  const { onPoison, downUntilMs, aim } = plan.setup;
  if (aim !== 'outage' || !hasNoCopies(plan)) return together();
  const isBlocked = (atMs: number) => atMs > blockedAfterMs && atMs < downUntilMs - 2_000;
  if (onPoison === 'block')
    return each([streamWritesAtMs.filter(isBlocked)], ({ length }) => {
      return length > 0 && `blocked streams caused ${length} writes`;
    });
  const retries = Map.groupBy(
    runs.filter(({ beganAtMs }) => isBlocked(beganAtMs)),
    ({ id }) => id,
  );
  return each([...retries.values()].flatMap(pairsOf), ([before, { id, beganAtMs }]) => {
    const afterMs = beganAtMs - before.beganAtMs;
    return afterMs < minute && `${id} of a blocked stream ran again after ${afterMs} ms`;
  });
}

function staysErased(outcome: Outcome) {
  const doneAtMs = commandOf(outcome, 'erase')?.doneAtMs ?? 0;
  const parked = outcome.plan.items.filter(
    (item) => isErased(outcome, item) && item.atMs < blockedAfterMs,
  );
  return each(
    hasNoCopies(outcome.plan) ? parked : [],
    ({ id }) =>
      outcome.runs.some((run) => run.id === id && run.beganAtMs > doneAtMs) &&
      `${id} ran after it was erased`,
  );
}

/** A turn of the busy stream and the healthy messages ahead, at up to 1.5 s for each handler. */
const longestWaitMs = 12_000;

const waitsBriefly = ({ plan, published, runs }: Outcome) =>
  each(
    plan.setup.aim === 'backlog'
      ? plan.items.filter(({ stream, atMs }) => atMs > healthyAtMs && stream !== 'w')
      : [],
    ({ id }) => {
      const beganAtMs = runs.find((run) => run.id === id)?.beganAtMs ?? Number.POSITIVE_INFINITY;
      const waitedMs = beganAtMs - (published.find((one) => one.id === id)?.atMs ?? 0);
      return waitedMs > longestWaitMs && `${id} waited ${waitedMs} ms for its handler`;
    },
  );

const refusesInUse = ({ removal }: Outcome) =>
  each(removal.inUse, ({ isRefused, deleted, lost }) => {
    if (lost.length > 0) return `a consumer in use lost ${lost}`;
    if (deleted > 0) return `a removal deleted ${deleted} records of a consumer in use`;
    return !isRefused && 'the removal of a consumer in use was not refused';
  });

const removesOnlyItsOwn = ({ removal }: Outcome) =>
  each(removal.done, ({ left, lostByOther, deletedAgain }) => {
    if (left.length > 0) return `the removal left ${left}`;
    if (lostByOther.length > 0) return `the other consumer lost ${lostByOther}`;
    return deletedAgain > 0 && `a repeated removal deleted ${deletedAgain} more records`;
  });

/** A record, cursor or pause of the removed consumer would keep a message from the later one. */
function startsAfresh({ plan, removal: { done, laterRuns } }: Outcome) {
  const streams = Map.groupBy(laterRuns, ({ stream }) => stream);
  return together(
    each(done.length > 0 ? plan.items : [], ({ id }) => {
      const { length } = laterRuns.filter((run) => run.id === id);
      const isWrong = length === 0 || (length > 1 && isCalm(plan));
      return isWrong && `the later consumer handled ${id} ${length} times`;
    }),
    each([...streams], ([stream, runs]) => {
      const seqs = [...new Set(runs.map(({ seq }) => seq))];
      const isWrong = stream !== undefined && seqs.some((seq, index) => seq !== index + 1);
      return isWrong && `the later consumer handled stream ${stream} in the order ${seqs}`;
    }),
  );
}

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'Streams that an outage has blocked recover once and in order',
    check: (outcome) => recovered('outage', outcome),
  },
  {
    row: 'A blocked stream causes no periodic writes, or retries at most once a minute',
    check: restsWhileBlocked,
  },
  { row: 'After `subscriptions.pause` no worker starts a handler', check: pauseHolds },
  {
    row: 'A pause for all workers causes no dead letter, and keeps the order',
    check: (outcome) => recovered('pause', outcome),
  },
  {
    row: 'After `subscriptions.skipLost` no stream waits for a lost message, and no other is skipped',
    check: (outcome) => recovered('purge', outcome),
  },
  {
    row: 'After `subscriptions.replay` each message from that time on runs once more, in order',
    check: (outcome) =>
      together(recovered('replay', outcome), runsAgain(outcome), onceAfterCommand(outcome)),
  },
  {
    row: 'After `subscriptions replay --cancel` no stream replays further messages',
    check: stopsWhenCancelled,
  },
  { row: 'A replayed `send` under a used key is a duplicate', check: sendsOnce },
  {
    row: 'No seek or replay revives an erased or discarded message, and a new publish runs',
    check: (outcome) => together(staysRemoved(outcome), recovered('erasure', outcome)),
  },
  {
    row: 'After the faults have stopped, a healthy message waits only seconds beside a busy stream',
    check: (outcome) => together(waitsBriefly(outcome), recovered('backlog', outcome)),
  },
  { row: 'After `erase` a parked message does not run', check: staysErased },
  { row: '`consumer remove` changes nothing while the consumer is in use', check: refusesInUse },
  {
    row: 'After `consumer remove` nothing of the consumer is left, and no other consumer is affected',
    check: (outcome) => together(removesOnlyItsOwn(outcome), recovered('removal', outcome)),
  },
  { row: 'A later consumer with the name of a removed one starts afresh', check: startsAfresh },
  {
    row: 'An outbox entry that its topic rejects becomes a dead letter',
    check: (outcome) =>
      each(
        outcome.plan.items.filter((item) => item.isRejected && !isErased(outcome, item)),
        ({ id }) =>
          !outcome.letters.some((letter) => letter.id === id && letter.reason === 'refused') &&
          `${id} was rejected, and has no dead letter`,
      ),
  },
];
