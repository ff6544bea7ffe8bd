import type { Checked } from './guarantee.ts';

/** The cases in which a check accepts what its guarantee would otherwise forbid. */
export const exceptions = {
  stopBeforeRecord: 'An effect repeats if its process stops before the record is written',
  outageEndsLease: 'An effect repeats if an outage outlasts its lease',
  freezeAndOutage: 'An effect repeats if a freeze and an outage together outlast its lease',
  claimOfStoppedProcess: 'A claim counts as an attempt if its process stops',
  claimNotWritten:
    'A claim counts as an attempt if a write of its dedup record or cursor goes wrong',
  claimInOutage: 'A claim counts as an attempt if an outage outlasts its lease',
  redisLosesRecord: 'A message repeats if Redis loses its record',
  effectAfterForce: 'A handler that `--force` interrupts has its effect after later messages',
  crashInGroup: 'A crash in a group of `commitEvery` messages counts for the first of them',
  fenceOfTakenClaim: 'A transaction whose stream `--force` has taken keeps its fence',
  fenceOfRepeatedTransaction: 'A transaction that is repeated after a conflict keeps its fence',
  fenceFromClock: "The fence restarts from the worker's clock if Redis loses the record",
  unrecordedWait:
    'A retry is early, late or extra if a fault of its process keeps the end of the run from being recorded',
  retryAfterFault: 'A retry is late by a lease and two minutes after a fault',
  backOffInPreviousRelease:
    'Without `retry`, a worker of 0.7.0 does not store the back-off of a stream, so one attempt is early',
  outdatedResume: 'A slow `resume` ends the back-off of a later message',
  diagnosisAfterFault: 'After a fault, a diagnosis names a cause that only the records show',
  closeGivesUp: 'Under faults, `flush` and `close` leave messages to a relay, with a warning',
  renumberedMessage:
    'A message that a restore or cancellation has renumbered is ordered by its new number',
  renamedStream: 'A stream that changes its name in a restore overtakes rolled-back messages',
  skipAfterRestore: 'A rolled-back message runs late if an operator skips the number before it',
  publishAfterCancel: 'A publisher that repeats its call after a cancellation sends a new message',
  commitAcrossRestore:
    'A message whose numbering is in transit during a restore becomes a dead letter',
  behindErasedNumber:
    'A rolled-back message stays parked while its predecessor, which was never published, is missing',
  recurringKey: 'A key that recurs after a confirmed restore becomes a dead letter',
  replayBehindDelay:
    'A message that waited behind a delayed message is replayed, although it is older',
  frozenAtReplay: 'A replay leaves out a message whose frozen worker records it after the command',
  wakeUpOnSlowClock: 'A wake-up is repeated if it reaches an instance whose clock is behind',
  notRetained: 'A replay leaves out a message that Pub/Sub has not retained',
  staleInPreviousRelease: 'A worker of 0.7.0 that cannot read the directives acts on its last copy',
  frozenBeforeStart: 'A worker that was frozen acts on the directives from before the freeze',
  overruledCommand: 'A later command overrules a command',
  conflictInPreviousRelease: 'A worker of 0.7.0 keeps no separate record of an accepted `conflict`',
  skipOfRedrivenNumber: 'A skip names the number that a redrive assigns afterwards',
  retryWithoutRun: 'A claim uses the attempt of a retried dead letter if a process has a fault',
  discardOfOneLetter: 'A discard leaves another dead letter of the same message',
  skipInReplay: 'A skip ends the search for the first replayed message',
  importedLetterStays: 'An imported dead letter stays listed after its message is handled',
  letterNotClosed: 'A dead letter stays listed if the worker that handles its message has a fault',
  letterStoredLate: 'A dead letter stays listed if a worker has a fault while it is stored',
  unrecordedEffect:
    'A message is offered for a retry if a fault has kept its effect from being recorded',
  orderChangedByOther: 'A replay or another retry changes the order without a warning',
  streamRetryInOutage: 'The retry of a stream waits for the database',
  repeatInShadow: 'Shadow mode repeats a message',
  repeatInOutage: 'A message repeats if it runs during an outage',
  waitsForOperator:
    "A stream waits for an operator if it is blocked, or Pub/Sub's policy has taken a message",
  behindFirstAttempts: 'A healthy message waits while first attempts fill a worker',
  failureInPreviousRelease:
    'Without `retry`, a message that has failed on a worker of 0.7.0 counts as a first attempt on another',
  behindSpreadBacklog: 'A healthy message waits behind a backlog that is spread over many streams',
  redeliveryBackOff: "A message of a killed worker waits for Pub/Sub's back-off",
  storedInOnlySlot: 'With one slot, a stored message waits for earlier retries',
  hangInOnlySlot: 'With one slot, a healthy message waits for the timeouts of hanging messages',
  waitInOutage: 'A healthy message waits for the database',
  crashBehindPredecessor: 'After a crash, a message also waits for its predecessor',
  crashBehindSuspect: 'Messages that were in several crashes wait for each other',
  crashWithoutSlot: 'After a crash, a message waits for a slot',
  killBeforeStoring:
    'The dead-letter policy takes a message whose worker is killed before it can store it',
  claimBeforeOutage: 'A message that was claimed just before an outage can be nacked once',
  lastDeliveryInOutage:
    'In an outage, the dead-letter policy takes a message that its worker cannot keep',
} as const;
export type ExceptionName = keyof typeof exceptions;

/** Checks are synchronous, so only one runs at a time. */
let running: { readonly off: ReadonlySet<string>; readonly met: Set<ExceptionName> } | undefined;

/**
 * Marks what an exception allows: a condition, a further amount, or further items such as time spans.
 * @returns the allowance, or none while the exception is switched off
 */
export function excused(name: ExceptionName, allowance: boolean): boolean;
export function excused(name: ExceptionName, allowance: number): number;
export function excused<T>(name: ExceptionName, allowance: readonly T[]): readonly T[];
export function excused(name: ExceptionName, allowance: boolean | number | readonly unknown[]) {
  if (!running || !(typeof allowance === 'object' ? allowance.length : allowance)) return allowance;
  running.met.add(name);
  if (!running.off.has(name)) return allowance;
  return typeof allowance === 'object' ? [] : typeof allowance === 'number' && 0;
}

/**
 * Runs a check, and repeats it without each exception that it has met. An exception that was not
 * needed stays off, so that one of two that excuse the same case is counted.
 * @returns also how many violations each needed exception has excused
 */
export function withExceptionCounts(check: () => Checked) {
  const [off, met] = [new Set<ExceptionName>(), new Set<ExceptionName>()];
  const applied: Partial<Record<ExceptionName, number>> = {};
  running = { off, met };
  try {
    const checked = check();
    for (const name of met) {
      off.add(name);
      const more = check().broken.length - checked.broken.length;
      if (more <= 0) continue;
      off.delete(name);
      applied[name] = more;
    }
    return { ...checked, applied };
  } finally {
    running = undefined;
  }
}
