import {
  ack,
  anySignal,
  type DeadLetter,
  deadLetter,
  failureOfVerdict,
  lazyContext,
  nack,
  nackWithWait,
  type Verdict,
  type VerdictHandler,
} from '../../core/delivery.ts';
import type { Lease } from '../../core/lease.ts';
import { attribute, type Message, traceIdOf } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { isReadable, refuseUnreadable, settledGet, settledPut } from '../../core/records.ts';
import { isFailure } from '../../core/retry-policy.ts';
import { waitFor } from '../../core/wait.ts';
import { recordRerun } from '../../dedup/accepted.ts';
import { type Claim, type DedupRecord, isWithinTtl, leaseLeftMs } from '../../dedup/decide.ts';
import { markingGivenUp } from '../../dedup/given-up.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import { dedupIdOf } from '../../dedup/run.ts';
import type { BodyMemory } from '../../execution/body-memory.ts';
import { phaseOfRun } from '../../execution/decide.ts';
import {
  type Claimed,
  clockLagMs,
  isRefusal,
  type LeasedRecords,
  leaseOf,
  type Run,
  type RunEnd,
} from '../../execution/scheduling/leased-runner.ts';
import type { Directive } from '../../fifo/directives/decide.ts';
import { evidenceOf } from '../redrive/parse.ts';
import { withoutSequence } from '../redrive/restore.ts';
import { asOriginal } from './copies.ts';
import { afterRetry, decideStart, dueBehind, queueNameOf, withoutRetryLease } from './decide.ts';
import { isDueInReplay, isHandledMeanwhile, retryRoundOf } from './decide-handled.ts';
import { giveUpEarlierRounds } from './earlier-rounds.ts';
import { readLaterRuns, readOwnRun } from './later-runs.ts';
import { loadMessage } from './messages.ts';
import type { DeadLetterParts } from './parts.ts';
import { runsOf } from './record.ts';
import { createRetryOrder } from './retry-order.ts';
import type { DeadLetterRecord, RetryOwner } from './store.ts';

export type DeadLetterRetryParts = DeadLetterParts & {
  readonly owner: RetryOwner;
  /** The consumer's layers. */
  readonly handle: VerdictHandler;
  readonly leaseMs: number;
  readonly memory?: BodyMemory | undefined;
  readonly effects?: Claim['effects'] | undefined;
  /** Closes the open dead letters of a handled message. It never rejects. */
  readonly closeDeadLetters: (message: Message) => Promise<void>;
  /** Reads what operators have ordered for the subscription. @throws STORE_UNAVAILABLE */
  readonly readDirective: () => Promise<Directive>;
  /** Called after a retried dead letter is stored as dead again. */
  readonly onDeadLetter?:
    | ((message: Message, letter: Pick<DeadLetterRecord, 'reason' | 'key'>) => unknown)
    | undefined;
};

type RunParts = DeadLetterRetryParts &
  Run & { readonly order: ReturnType<typeof createRetryOrder> };

/** Longer than any wait. */
const horizonMs = 400 * 86_400_000;

/** How often a retry checks whether a replay has passed its message. */
const replayCheckMs = { running: 15_000, stopped: 60_000 };

const bodyBytesOf = ({ message }: DeadLetterRecord): number => message?.payload?.bytes ?? 0;

/** The requested dead-letter retries of one consumer and subscription. */
export function deadLetterRetries(parts: DeadLetterRetryParts): LeasedRecords {
  const { store, owner, system } = parts;
  const order = createRetryOrder(parts, owner);
  return {
    ...parts,
    name: `the dead-letter retries of ${owner.subscription}`,
    due: (limit, fromMs) => store.due(owner, system.clock.nowMs() + clockLagMs, limit, fromMs),
    isWatchPolled: store.pollsWatches,
    async nextDueAtMs() {
      const [id] = await store.due(owner, system.clock.nowMs() + horizonMs, 1);
      return id === undefined ? undefined : ((await settledGet(parts, id))?.record.dueAtMs ?? 0);
    },
    watch: (_, ...rest) => store.watch(owner, ...rest),
    claim: (id, run) => claim({ ...parts, ...run, order }, id),
    async handOver(id) {
      const current = await settledGet(parts, id);
      if (
        current &&
        isReadable(current.record) &&
        current.record.state === 'retrying' &&
        current.record.runId === ''
      )
        await setDue(parts, id, current, Math.floor(current.nowMs));
    },
  };
}

async function claim(parts: RunParts, id: string): Promise<Claimed> {
  const { system, leaseMs, order, isNext } = parts;
  for (let current = await settledGet(parts, id); current;) {
    refuseUnreadable(current.record, `the dead letter ${id}`);
    const record = decideStart(current, system.randomId(), leaseMs, Math.ceil(current.nowMs));
    if (!record || (!isNext && current.record.dueAtMs > current.nowMs)) return false;
    if (!parts.hasRoomFor({ bodyBytes: bodyBytesOf(current.record), isRetry: true })) return false;
    const ahead = await order.ahead(id, record);
    if (ahead) return setDue(parts, id, current, dueBehind(ahead, current.nowMs));
    // The dedup record of the last start can only be marked as given up after its lease has ended.
    const lastRun =
      record.state === 'dead'
        ? (await readOwnRun(parts, record, await loadContent(parts, record))).current
        : undefined;
    const heldMs = lastRun ? leaseLeftMs(lastRun) : 0;
    if (heldMs > 0) return setDue(parts, id, current, Math.ceil(current.nowMs + heldMs));
    const { version } = current;
    const put = await markingIfDead(parts, record, () =>
      settledPut(parts, id, record, version, record.keepMs),
    );
    if (put.kind === 'applied') {
      if (record.state === 'dead') return () => reportEnd(parts, id, record);
      const lease = leaseOf(parts, { key: id, record, ...put, keepMs: record.keepMs });
      return () => run(parts, id, lease).finally(() => lease.drop());
    }
    if (!isNext || put.current?.record.starts !== 0) return true;
    ({ current } = put);
  }
  return false;
}

async function loadContent(parts: DeadLetterRetryParts, record: DeadLetterRecord) {
  const loaded = record.message && (await loadMessage(parts.payloads, record.message));
  return loaded ? contentOf(parts, asOriginal(record, loaded.message)) : undefined;
}

const contentOf = ({ rules = {} }: DeadLetterRetryParts, message: Message) =>
  validWorkOf(message, rules);

/** Writes a dead letter. If it is dead again, its dedup record is marked as given up. */
const markingIfDead = <T>(parts: RunParts, record: DeadLetterRecord, write: () => Promise<T>) =>
  record.state === 'dead'
    ? markingGivenUp(
        { ...parts, store: parts.records },
        async () => ({ id: dedupIdOf(record), content: await loadContent(parts, record) }),
        write,
      )
    : write();

/** The wait for a retry does not count against the retention. */
function keepMsOf({ system }: DeadLetterRetryParts, record: DeadLetterRecord): number {
  const waitMs = record.state === 'retrying' ? record.dueAtMs - system.clock.nowMs() : 0;
  return record.keepMs + Math.ceil(Math.max(waitMs, 0));
}

async function setDue(
  parts: DeadLetterRetryParts,
  id: string,
  { record, version }: Stored<DeadLetterRecord>,
  dueAtMs: number,
): Promise<true> {
  const next = { ...withoutRetryLease(record), rev: record.rev + 1, dueAtMs };
  await settledPut(parts, id, next, version, keepMsOf(parts, next));
  return true;
}

async function run(parts: RunParts, id: string, lease: Lease<DeadLetterRecord>): Promise<RunEnd> {
  const plan = await planRetry(parts, lease.record());
  const record = { ...lease.record(), round: plan.round };
  const signal = () => anySignal(parts.scope.signal, lease.signal());
  const verdict =
    'verdict' in plan ? plan.verdict : await runMessage(parts, record, plan.message, signal);
  const failure =
    failureOfVerdict(verdict) ??
    (verdict.kind === 'deadLetter' ? (await runsOf(parts, record))?.failure : undefined);
  const nowMs = Math.floor(parts.system.clock.nowMs());
  let last = afterRetry(record, verdict, failure, nowMs);
  if (isRefusal(verdict, parts.scope))
    last = { ...last, starts: record.starts - 1, dueAtMs: nowMs };
  else if (last.state === 'retrying')
    last = { ...last, dueAtMs: nowMs + parts.limitDelay(id, record.rev, last.dueAtMs - nowMs) };
  const keepMs = keepMsOf(parts, last);
  const end = () => lease.end(({ rev }) => ({ ...last, rev }), keepMs);
  if ((await markingIfDead(parts, last, end)) === 'lost') return {};
  if (last.state === 'retrying') return { dueAtMs: last.dueAtMs, hasFailed: isFailure(verdict) };
  if (last.state === 'closed') {
    parts.log.info(
      { id, ...parts.owner, key: record.key, result: verdict.reason },
      'retry succeeded',
    );
    // An import may have stored a second dead letter of the message.
    if ('message' in plan) await parts.closeDeadLetters(plan.message);
  }
  return reportEnd(parts, id, { ...last, message: record.message });
}

async function reportEnd(parts: RunParts, id: string, record: DeadLetterRecord): Promise<RunEnd> {
  const { state, consumer, key, reason, detail, message } = record;
  if (state === 'dead' && message) {
    parts.meter.record('ptk.dead_letters', { consumer, reason });
    const traceId = traceIdOf({ attributes: JSON.parse(message.attributes) });
    parts.log.warn(
      { id, key, messageId: message.messageId, traceId, reason, detail },
      'dead letter',
    );
    await parts.onDeadLetter?.(
      asOriginal(record, (await loadMessage(parts.payloads, message)).message),
      { reason, key },
    );
  }
  return { next: await parts.order.next(id, record) };
}

/** The message to run and its replay round, or the verdict that replaces the run. */
type PlannedRetry = Pick<DeadLetterRecord, 'round'> &
  ({ readonly message: Message } | { readonly verdict: Verdict });

async function planRetry(parts: RunParts, record: DeadLetterRecord): Promise<PlannedRetry> {
  const instead = (verdict: Verdict) => ({ verdict, round: record.round });
  const loaded = record.message && (await loadMessage(parts.payloads, record.message));
  if (!loaded?.isWhole)
    return instead(deadLetter('payloadMissing', 'its body is no longer stored'));
  const message = asOriginal(record, loaded.message);
  if (record.stream !== '' && message.attributes[attribute.tombstone] !== undefined)
    return instead(ack('tombstone'));
  // A message without an order has one dedup record, which its retry and a replay share.
  if (queueNameOf(record) === '') return { message, round: record.round };

  const directive = await parts.readDirective();
  const runs = await readLaterRuns(parts, record, message);
  const checkInMs = replayCheckMs[directive.replay ? 'running' : 'stopped'];
  // Protection: a retry waits for the replay of its message.
  if (isDueInReplay(runs, directive, parts.system.clock.nowMs()))
    return instead(nackWithWait(waitFor(checkInMs)));
  const isDuplicateByRecord = runs.run?.record.state === 'done' && isWithinTtl(runs.run);
  const round =
    isHandledMeanwhile(runs) && !isDuplicateByRecord
      ? undefined
      : retryRoundOf(runs, parts.effects);
  const busy = await giveUpEarlierRounds(parts, runs, round);
  return busy || round === undefined ? instead(busy ?? ack('duplicate')) : { message, round };
}

async function runMessage(
  parts: RunParts,
  record: DeadLetterRecord,
  message: Message,
  signal: () => AbortSignal,
): Promise<Verdict> {
  const unnumbered = { ...message, attributes: withoutSequence(message).attributes };
  const handle = () =>
    parts.handle(
      unnumbered,
      lazyContext(signal, {
        deliverySource: 'deadLetter',
        deliveryOrdering: 'none',
        original: message,
        slotSharing: parts.scope.slotSharing,
        ...(record.round > 0 && { round: record.round }),
      }),
    );
  // A reset would hide a crash from the attempt limit and from the isolation of suspects.
  if (record.starts > 1) {
    const last = (await readOwnRun(parts, record, contentOf(parts, message))).current;
    if (last?.record.state === 'running' && !last.record.givenUp) return handle();
  }
  // Protection: a retried dead letter gets a new attempt.
  const attempt = async (key = record.key) =>
    (await freeKey(parts, { ...record, key }, message)) ?? handle();
  const verdict = await attempt();
  // A stream stores a dead letter before it commits the last attempt, so that commit may land after
  // the reset. An imported dead letter lacks the key that its consumer derives.
  // Another message may have taken the key of a conflict, which was free a moment ago.
  const isRefused =
    verdict.kind === 'deadLetter' &&
    (isExhausted(verdict) || (record.reason === 'conflict' && isConflictOfKey(verdict)));
  return isRefused ? attempt(verdict.key) : verdict;
}

/**
 * Whether dedup found the attempts used up, and so did not call the handler. Only then does such a
 * dead letter carry evidence.
 */
const isExhausted = (verdict: DeadLetter): boolean =>
  verdict.reason === 'attempts' && evidenceOf(verdict.reason, verdict.detail) !== undefined;

const isConflictOfKey = (verdict: DeadLetter): boolean =>
  verdict.reason === 'conflict' && evidenceOf(verdict.reason, verdict.detail) !== undefined;

/** Its attempts were reset when its retry began, and must keep counting its crashes. */
const isPostponedSuspect = (record: DedupRecord): boolean =>
  record.state === 'failed' && !record.givenUp && phaseOfRun(record) === 'suspect';

/**
 * Resets the attempts of the message, and gives a conflict a record of its own.
 * @returns why it cannot run now, if so
 */
async function freeKey(
  parts: DeadLetterRetryParts,
  record: DeadLetterRecord,
  message: Message,
): Promise<Verdict | undefined> {
  const { reason, detail } = record;
  const [content, evidence] = [contentOf(parts, message), evidenceOf(reason, detail)];
  const isAboutKey = evidence !== undefined || reason === 'conflict';
  const decision = await recordRerun(
    { ...parts, store: parts.records },
    dedupIdOf(record),
    { reason, content: isAboutKey ? content : undefined, stored: evidence?.stored },
    { as: 'accept-new', content, keeps: isPostponedSuspect },
  );
  return decision.kind === 'busy' ? nack('inProgress', decision.retryAfterMs) : undefined;
}
