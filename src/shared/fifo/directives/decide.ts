import type { LeaseFields } from '../../core/coordination.ts';

/** A replay of a subscription (**wire**, protocol 11.4). Times are by the store's clock. */
export type Replay = {
  /** Messages from this time on are handled again. */
  readonly fromMs: number;
  /** When the replay was requested. This time also identifies the replay. */
  readonly atMs: number;
  /** By this time every worker knows of the replay. The seek comes later. */
  readonly untilMs: number;
  /** Whether a message of the replayed time has arrived. A stored replay may lack it. */
  readonly hasMessages?: boolean;
  /** When a worker last reported progress. */
  readonly progressMs?: number;
  /** When a worker found that the progress had stopped. */
  readonly quietMs?: number;
};

export type EndedReplay = Pick<Replay, 'fromMs' | 'atMs'> & {
  readonly endedMs: number;
  /** `empty`: Pub/Sub redelivered no message of the replayed time. */
  readonly result: 'finished' | 'empty' | 'cancelled';
};

/** What operators have ordered for all workers of a subscription (**wire**, protocol 11). */
export type Directive = {
  /** When the current pause began; absent unless the subscription is paused. */
  readonly pausedMs?: number;
  /** When the latest pause ended. */
  readonly resumedMs?: number;
  /** Messages that were published before this time, and have not arrived, will never arrive. */
  readonly lostBeforeMs?: number;
  /** The replay that is running. */
  readonly replay?: Replay;
  readonly endedReplay?: EndedReplay;
  /** The `atMs` of the latest cancelled replay. The replays before it are withdrawn too. */
  readonly cancelledReplayMs?: number;
  /** A message that was published by this time may have been erased or discarded (protocol 12.6). */
  readonly removedUntilMs?: number;
  /** When `restored` last sought the subscription. */
  readonly soughtMs?: number;
};

/** The directives of all subscriptions of a database (**wire**). */
export type DirectivesRecord = LeaseFields & {
  readonly subscriptions?: readonly (Directive & { readonly name: string })[];
};

/** The name of the directive that `erase` writes, which applies to every subscription. */
export const allSubscriptions = '*';

export const noDirective: Directive = {};

/** A worker without a listener reads the record again once its copy is this old. */
export const rereadMs = 5_000;
/** A directive takes effect in every worker within this time. */
export const effectiveWithinMs = 10_000;

/** The directives by the short names of their subscriptions. */
export function directivesIn(record: DirectivesRecord | undefined): ReadonlyMap<string, Directive> {
  const listed = Array.isArray(record?.subscriptions) ? record.subscriptions : [];
  return new Map(listed.map(({ name, ...directive }) => [name, directive]));
}

const sortedJsonOf = (directive: Directive): string =>
  JSON.stringify(Object.entries(directive).sort(([a], [b]) => (a < b ? -1 : 1)));

export const isSameDirective = (one: Directive, other: Directive): boolean =>
  sortedJsonOf(one) === sortedJsonOf(other);

/** A repeated pause keeps its start. */
export const paused = (directive: Directive, nowMs: number): Directive => ({
  pausedMs: nowMs,
  ...directive,
});

export const resumed = ({ pausedMs, ...directive }: Directive, nowMs: number): Directive =>
  pausedMs === undefined ? directive : { ...directive, resumedMs: nowMs };

/** Whether a message may be a redelivery after a restore, which no replay has asked to run again. */
export const wasSought = ({ soughtMs = -1, replay }: Directive, publishTimeMs: number): boolean =>
  !replay && publishTimeMs <= soughtMs;

/** Whether a pause may have left stored messages behind. */
export const wasPaused = ({ pausedMs, resumedMs }: Directive): boolean =>
  pausedMs !== undefined || resumedMs !== undefined;

/**
 * The part of a wait that lies after the latest pause. No message arrives during a pause, so that
 * time does not show that a message is missing.
 */
export function outsidePauseMs(
  waitedMs: number,
  { pausedMs, resumedMs }: Directive,
  nowMs: number,
): number {
  if (pausedMs !== undefined) return 0;
  // Protection: a pause does not count as a wait for a missing message.
  return resumedMs === undefined ? waitedMs : Math.min(waitedMs, Math.max(nowMs - resumedMs, 0));
}
