import { cut, type Protection } from '../protection.ts';

const passes = 'runtime/request-passes.ts';
const commits = 'runtime/commits.ts';
const readsCounters = 'if (await hasCarried(streams, nowMs + horizonMs)) return recheckTimeOf(nowMs);';
const readsOutbox = 'for await (const _ of streams.dueStreams(nowMs + horizonMs)) return recheckTimeOf(nowMs);';

/** The lines that keep the promises of a service that has CPU only during requests. */
export const serverlessProtections: readonly Protection[] = [
  cut('a stored retry gets a wake-up', passes, 'expect: wakes.at,', 'expect() {},'),
  cut(
    'a delivery is acked only once its retry has a wake-up',
    passes,
    'expect: wakes.at,',
    'expect: (atMs) => wakes.at(atMs).catch(() => {}),',
  ),
  cut('a message that is queued behind a retry gets a wake-up', passes, 'async offer(id) {', 'async offer(id) { return;'),
  cut('a pass has the next retry woken', passes, '...runners.map((runner) => runner.nextDueAtMs()),', ''),
  cut('a pass has the next sweep woken', passes, 'sweep && nextSweepAtMs(), ', ''),
  cut('a pass has the relay woken while the outbox has entries', 'runtime/background.ts', readsOutbox, ''),
  cut('a pass has the relay woken while a counter carries messages', 'runtime/background.ts', readsCounters, ''),
  cut('a pass that leaves out sweeps and the relay has them woken', passes, '[checkTimeOf(startedAtMs)]', '[]'),
  cut(
    'a wake-up fails if it cannot create the next one',
    passes,
    "cause === 'tick' ? wakes.orNextTick(waking) : waking",
    'waking.catch(() => {})',
  ),
  cut('a pass runs retried dead letters', passes, 'letters ? runDueDeadLetterRetries(letters, scope.mayBegin) : 0', '0'),
  cut('a pass sweeps parked messages', passes, 'sweeps ? sweep?.(undefined, scope) : undefined', 'undefined'),
  cut('a wake-up runs the relay', passes, "isFull && cause === 'wake' && shared.run()", 'false'),
  cut(
    'a tick runs the relay',
    'runtime/runtime.ts',
    'tick(background.pass(), subscriptions)',
    'tick(Promise.resolve(undefined), subscriptions)',
  ),
  cut('a tick runs the stored work of receivers', 'runtime/tick.ts', '? one.tick() : []', '? [] : []'),
  cut(
    'a closing receiver leaves a wake-up to another instance',
    'runtime/receive.ts',
    'if (places.isPaused() || places.isClosing()) return notNow;',
    'if (places.isClosing()) return { status: 204 };',
  ),
  cut('an event that is not handled rejects', 'runtime/receive.ts', 'if (status !== 204)', 'if (false)'),
  cut('the redelivery after a crash has the relay woken', 'shared/wake/decide.ts', " || reason === 'duplicate' || reason === 'old'", ''),
  cut('a wake-up comes in the second of its retry', 'shared/wake/decide.ts', 'nowMs + hopMs), 1_000)', 'nowMs + hopMs), 10_000)'),
  cut(
    'a wake-up that failed is created again',
    'runtime/wakes.ts',
    'creating.catch(() => created.delete(atMs));',
    'created.set(atMs, creating.catch(() => true));',
  ),
  cut(
    'wake-ups end when nothing is stored',
    'shared/wake/decide.ts',
    'times.length === 0 ? undefined :',
    'times.length === 0 ? nowMs + 60_000 :',
  ),
  cut('a long wait needs few wake-ups', 'shared/wake/decide.ts', 'nowMs + hopMs), ', 'nowMs + 60_000), '),
  {
    ...cut('a retried dead letter gets a wake-up', 'runtime/dead-letter-commands.ts', 'subscription.checkRetries?.()', 'subscription'),
    also: { file: 'runtime/receive.ts', line: 'wakes.orNextTick(wakes.at(0))', without: '{}' },
  },
  cut('a transaction has the relay woken before it commits', commits, 'if (!writes.isEmpty()) await check();', ''),
  cut('a transaction publishes its messages before it resolves', commits, 'if (writes) await finish(writes, transactionStallMs);', ''),
  cut('a commit whose messages are not published has the relay woken', commits, 'return check();', ''),
  cut(
    'runTransaction waits for its messages',
    'shared/firestore/internals.ts',
    'Promise.all(end.work.map((work) => work()))',
    'void end.work.map((work) => work())',
  ),
  cut('a request waits for what its handler sent', 'runtime/runtime.ts', 'beforeAnswer: commits.ended,', 'beforeAnswer: async () => {},'),
  cut('a publish that leaves an entry has the relay woken', 'runtime/runtime.ts', 'if (hasLeft) await platform.check();', ''),
  {
    ...cut('a pass that has failed begins no handler', 'shared/transports/push-places.ts', 'isAnswered = true;', ''),
    also: { file: passes, line: 'await Promise.allSettled([...retrying, sweeping]);', without: '' },
  },
  cut('close resolves before the kill', 'runtime/shutdown.ts', 'totalMs: 9_000', 'totalMs: 60_000'),
];
