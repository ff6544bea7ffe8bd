import { textOf } from '../../core/errors.ts';
import { logFailure } from '../../core/log-failure.ts';
import { refuseUnreadable } from '../../core/records.ts';
import { endOfTimeMs, waitAtMost } from '../../core/time.ts';
import { waitFor } from '../../core/wait.ts';
import type { RunningWork } from '../../execution/scheduling/timer-driver.ts';
import { readCursor } from '../cursor-access.ts';
import type { Redeliver } from '../restore/misplaced.ts';
import { leaseRequestOf } from '../run/claim.ts';
import type { StreamEngine } from '../run/drain.ts';
import type { Listed } from '../stream-item.ts';
import {
  type BacklogState,
  backlogStateOf,
  decideSearch,
  mostMisses,
  searchEveryMs,
} from './decide-search.ts';
import type { SearchScope } from './search-scope.ts';
import { createStreamSweep } from './sweep-stream.ts';

/** How long closing waits for the read of a search. */
const stopMs = 1_000;

/** Takes over streams that wait for another worker. `decide-search.ts` has the rules. */
export function startSearch(
  engine: StreamEngine,
  redeliver: Redeliver,
  scope: SearchScope,
): RunningWork {
  const { consumer, store, clock, log, deliveries, peers, sweepAfterMs } = engine;
  const sweepStream = createStreamSweep(engine, redeliver);
  const roomForStreams = () => engine.busyStreams?.room() ?? Number.POSITIVE_INFINITY;
  const startedAtMs = clock.monotonicMs();
  let sharedAtMs = Number.NEGATIVE_INFINITY;
  let searchedAtMs = startedAtMs;
  let found: BacklogState = 'stopped';
  /** The stream at which the last search was interrupted. */
  let from: string | undefined;
  let cancelTimer: (() => void) | undefined;
  let searching: Promise<void> | undefined;
  let isStopped = false;

  const hasFreeSlot = () => !isStopped && scope.hasFreeSlot();

  const stateOf = async (lowest: Listed): Promise<BacklogState> => {
    if (deliveries.isRunning(lowest) || deliveries.isQueued(lowest)) return 'stopped';
    if (lowest.dueAtMs > clock.nowMs() + sweepAfterMs) return 'stopped';
    refuseUnreadable(lowest, 'the lowest parked message');
    const cursor = await readCursor(engine, lowest.stream);
    return backlogStateOf(cursor, lowest);
  };

  const run = (stream: string): Promise<void> =>
    scope.inPlace(async (slotSharing) => {
      // No redelivery resumes this run after a crash. The timer's sweep sets the timer again.
      await engine.wake?.(stream, waitFor(leaseRequestOf(engine, 0).leaseMs));
      const counts = { run: 0, removed: 0, gaps: 0, blocked: 0 };
      const context = { signal: scope.signal, deliverySource: 'stream', slotSharing } as const;
      const mayContinue = () => scope.mayBegin() && !scope.signal.aborted;
      await sweepStream({ stream, counts, context, mayContinue });
      // Short backlogs would otherwise leave the slot unused until the next search.
      if (counts.run > 0 && found === 'waiting') checkIn(0);
    });

  const search = async (): Promise<BacklogState> => {
    let best: BacklogState = 'stopped';
    let [room, misses] = [roomForStreams(), 0];
    const after = from;
    // Streams that are not due are listed too, so that their reads count towards the limit.
    for await (const lowest of store.due(consumer, endOfTimeMs, after)) {
      const { stream } = lowest;
      const state = await stateOf(lowest).catch(() => 'stopped' as const);
      if (!hasFreeSlot()) return best;
      from = stream;
      if (state === 'waiting')
        run(stream).catch(logFailure(log, 'error', 'stream not swept', { stream }));
      if (state !== 'stopped' && best !== 'waiting') best = state;
      if (state === 'waiting' ? --room <= 0 : ++misses >= mostMisses) return best;
    }
    from = undefined;
    // The streams before `after` have not been seen yet.
    return after !== undefined && best === 'stopped' ? search() : best;
  };

  const check = async (): Promise<void> => {
    const nowMs = clock.monotonicMs();
    const decision = decideSearch({
      sinceStartMs: nowMs - startedAtMs,
      sinceSharedMs: nowMs - sharedAtMs,
      sinceSearchMs: nowMs - searchedAtMs,
      found,
      runsStream: deliveries.runs() > 0,
      hasRoom: hasFreeSlot() && roomForStreams() > 0,
    });
    if (decision === 'end') return;
    if (decision === 'now') searchedAtMs = nowMs;
    try {
      if (decision === 'now') found = scope.isNothingParked() ? 'stopped' : await search();
    } catch (error) {
      log.debug({ reason: textOf(error) }, 'could not search for waiting streams');
    }
    checkIn(searchEveryMs);
  };

  const checkIn = (delayMs: number): void => {
    cancelTimer?.();
    const onTime = () => {
      cancelTimer = undefined;
      searching ??= check().finally(() => (searching = undefined));
    };
    cancelTimer = isStopped ? undefined : clock.after(delayMs, onTime, { ref: false });
  };

  const stopWatch = peers.watchBacklogs(() => {
    sharedAtMs = clock.monotonicMs();
    if (!cancelTimer) checkIn(searchEveryMs);
  });
  checkIn(searchEveryMs);
  return {
    async stop() {
      isStopped = true;
      cancelTimer?.();
      stopWatch();
      if (searching !== undefined) await waitAtMost(clock, stopMs, searching);
    },
  };
}
