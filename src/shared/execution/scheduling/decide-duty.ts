import { exponentialBackOff } from '../../core/back-off.ts';

// Which process looks for due records, and when (protocol 8.10). No rule here affects safety: a
// record runs only after its conditional claim.
//
// A duty covers a subscription's retries and stream timers, its retried dead letters, or the delay
// ledger. Its owner watches the records, and the other processes check for overdue ones. A member
// that cannot keep up calls for help, after which every process checks soon.

/** The times of every standby: that of the relays, and that for due records. */
export const standbyTimes = {
  /** The interval between the sweeps of all processes together. */
  sweepEveryMs: 3_000,
  /** Each process sweeps about this often at least, in case all others have died. */
  longestWaitMs: 60_000,
  /** Work that has been due for this long is not being done by the process that should do it. */
  abandonedMs: 1_000,
} as const;

const { sweepEveryMs, longestWaitMs, abandonedMs } = standbyTimes;

/** The owner and four deputies. */
const mostMembers = 5;
/** Keeps the record small, and lets the duties of deleted subscriptions go. */
const mostDuties = 1_000;
/** Every process reads each change, so calls for help and handovers are at least this far apart. */
export const changeGapMs = 10_000;
/** The store reports each change, so this only covers a report that was lost. */
export const lostReportMs = 3_600_000;

/** The processes that look for one kind of due records (**wire**). */
export type Duty = {
  readonly id: string;
  /** The owner, and then its deputies in their order of succession. */
  readonly members: readonly string[];
  /** When a member last called for help, by the store's clock; 0 if none has. */
  readonly calledAtMs: number;
  /** When the latest members started, newest first. */
  readonly startsAtMs?: readonly number[];
};

export type DutyChange = { readonly id: string; readonly member: string } & (
  | { readonly kind: 'fillVacancy' | 'stepDown' | 'leave' }
  | { readonly kind: 'start' | 'call'; readonly nowMs: number }
  | { readonly kind: 'takeOver'; readonly nowMs: number; readonly from: string | undefined }
);

export const dutyIn = (duties: readonly Duty[], id: string): Duty =>
  duties.find((duty) => duty.id === id) ?? { id, members: [], calledAtMs: 0 };

/** 0 for the owner. A process that is no member comes last, so without members all have rank 0. */
export const rankOf = ({ members }: Duty, member: string): number =>
  members.includes(member) ? members.indexOf(member) : members.length;

/** How long the next call for help must wait. */
export const callWaitMs = ({ calledAtMs }: Duty, nowMs: number): number =>
  Math.abs(nowMs - calledAtMs) < changeGapMs ? Math.ceil(calledAtMs + changeGapMs - nowMs) : 0;

/** @returns `undefined` if the change does not apply, or no longer does */
export function decideChange(duty: Duty, change: DutyChange): Duty | undefined {
  const { members, calledAtMs } = duty;
  const { member } = change;
  const others = members.filter((one) => one !== member);
  const isMember = others.length < members.length;
  const hasPeers = isMember && others.length > 0;
  const withMembers = (applies: boolean, next: readonly string[]) =>
    applies ? { ...duty, members: next.slice(0, mostMembers) } : undefined;
  switch (change.kind) {
    // The newest process is known to be alive, and a deployment pushes out the members that died.
    case 'start': {
      const nowMs = Math.floor(change.nowMs);
      const recent = (duty.startsAtMs ?? []).filter(
        (atMs) => Math.abs(nowMs - atMs) < sweepEveryMs,
      );
      const areAllNew = Math.min(recent.length, members.length) >= mostMembers;
      const next = withMembers(members[0] !== member && !areAllNew, [member, ...others]);
      return next && { ...next, startsAtMs: [nowMs, ...recent].slice(0, mostMembers) };
    }
    case 'fillVacancy':
      return withMembers(!isMember && others.length > 0 && others.length < mostMembers, [
        ...others,
        member,
      ]);
    case 'stepDown':
      return withMembers(hasPeers && members[0] === member, [...others, member]);
    case 'leave':
      return withMembers(isMember, others);
    case 'call':
      return hasPeers && callWaitMs(duty, change.nowMs) === 0
        ? { ...duty, calledAtMs: Math.floor(change.nowMs) }
        : undefined;
    // The members before this process have missed the work. Those that are alive fill the vacancies.
    case 'takeOver': {
      const isHelping = Math.abs(change.nowMs - calledAtMs) < 2 * changeGapMs;
      return withMembers(members[0] === change.from && members[0] !== member && !isHelping, [
        member,
        ...members.slice(rankOf(duty, member) + 1),
      ]);
    }
  }
}

/** @returns the duties with the latest change first; `undefined` if no change applies */
export function withChanges(
  duties: readonly Duty[],
  changes: readonly DutyChange[],
): readonly Duty[] | undefined {
  let next = duties;
  for (const change of changes) {
    const duty = decideChange(dutyIn(next, change.id), change);
    if (!duty) continue;
    const others = next.filter(({ id }) => id !== duty.id);
    next = duty.members.length > 0 ? [duty, ...others] : others;
  }
  return next === duties ? undefined : next.slice(0, mostDuties);
}

/** The members up to this rank check often. */
const frequentRank = 2;
const seniorAfterMs = 60_000;
const displacedForMs = 300_000;

/** What a process remembers of its ranks. The times are monotonic. */
export interface RankHistory {
  /** Since when it has been among the members that check often. */
  readonly sinceMs?: number | undefined;
  /** Until when it checks often although newer processes have displaced it. */
  readonly untilMs: number;
}

/**
 * A crash loop fills the roster with dead members, so a process that it displaces keeps checking. A
 * deployment displaces every new process too, so this applies only to a member that was alone, or has
 * served for a minute.
 */
export function historyAfter(
  history: RankHistory,
  duty: Duty,
  member: string,
  nowMs: number,
): RankHistory {
  const { sinceMs, untilMs } = history;
  if (duty.members.length === 1 && duty.members[0] === member)
    return { untilMs, sinceMs: Number.NEGATIVE_INFINITY };
  if (rankOf(duty, member) <= frequentRank)
    return duty.members.includes(member) ? { untilMs, sinceMs: sinceMs ?? nowMs } : history;
  const isSenior = sinceMs !== undefined && nowMs - sinceMs >= seniorAfterMs;
  return { untilMs: isSenior ? nowMs + displacedForMs : untilMs };
}

/** The rank that sets the interval of a process's checks. */
export const checkRankOf = (rank: number, { untilMs }: RankHistory, nowMs: number): number =>
  // Protection: a displaced worker keeps checking for overdue records.
  nowMs < untilMs ? Math.min(rank, frequentRank) : rank;

/** The interval doubles with each rank, so that the deputies together cost less than two of the first. */
export const checkIntervalMs = (rank: number, random: number): number =>
  rank < mostMembers
    ? exponentialBackOff(rank - 1, sweepEveryMs)
    : longestWaitMs * (0.75 + random / 4);

export const isOverdue = (dueAtMs: number | undefined, nowMs: number): boolean =>
  dueAtMs !== undefined && dueAtMs + abandonedMs <= nowMs;

/** What a process on standby knows after a check. */
export type Checked = {
  /** The earliest due time. */
  readonly dueAtMs: number | undefined;
  /** How long ago the process last saw that time change, or ran or stored a record. */
  readonly quietMs: number;
  /** How long ago it last found overdue records. */
  readonly sinceOverdueMs: number;
  /** Of the records that it has just tried to claim. */
  readonly won: number;
  readonly lost: number;
  readonly intervalMs: number;
};

/**
 * When a process on standby checks next. While nothing changes, a listener is free and a check is
 * not, so the process then `listens` for the first change.
 */
export function planCheck(
  { dueAtMs, quietMs, sinceOverdueMs, won, lost, intervalMs }: Checked,
  nowMs: number,
  random: number,
): { readonly waitMs: number; readonly listens: boolean } {
  if (won > lost) return { waitMs: 0, listens: false };
  if (quietMs < Math.max(intervalMs, changeGapMs)) {
    // A random wait separates processes that have tried the same records.
    const soonMs = sweepEveryMs * (0.1 + 0.9 * random);
    return { waitMs: sinceOverdueMs < sweepEveryMs ? soonMs : intervalMs, listens: false };
  }
  // No process can run a record that stays overdue, so the wait doubles.
  if (isOverdue(dueAtMs, nowMs)) return { waitMs: Math.min(quietMs, lostReportMs), listens: true };
  return { waitMs: (dueAtMs ?? Number.POSITIVE_INFINITY) - nowMs + intervalMs, listens: true };
}
