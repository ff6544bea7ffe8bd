import { durationMsOf } from '../../operator/typed-time.ts';
import type { Redrive } from '../../shared/dedup/redrive.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import type { Reason } from '../../shared/failures/redrive/reasons.ts';
import { UsageError } from '../command-line/failure.ts';
import { checkSubscriptionFlag, checkTopicFlag, wholeNumber } from '../command-line/flag-values.ts';
import type { Invocation } from '../command-line/invocation.ts';

/** The filters that select dead letters. An empty list matches every dead letter. */
export type Choice = {
  readonly reasons: readonly Reason[];
  /** Subscriptions, by short or full name. */
  readonly sources: readonly string[];
  readonly keys: readonly string[];
  /** The minimum time since the message was first published. */
  readonly leastAgeMs: number;
};

/** Validates the flags; throws an error that names the invalid flag and the allowed values. */
export function redriveCommandOf({ flags }: Invocation<'redrive'>) {
  const { subscription, topic, list, store, consumer } = flags;
  checkSubscriptionFlag(subscription);
  if (list && flags.as !== undefined)
    throw new UsageError(
      '--list changes nothing and cannot be combined with --as; --dry-run shows what --as would do',
    );
  const as = list ? undefined : checkedAs(flags.as);
  const limit = checkedLimit(flags.limit);
  if (topic !== undefined && as !== 'accept-new')
    throw new UsageError('--topic needs --as accept-new, because nothing else publishes');
  if (consumer !== undefined && list)
    throw new UsageError('--consumer selects no dead letters; with --list, pass --source');
  if (store?.toLowerCase() === 'firestore' && (flags['database-url'] ?? flags['database-schema']))
    throw new UsageError(
      '--database-url and --database-schema are for Postgres; omit --store firestore',
    );
  checkTopicFlag('topic', topic);
  return {
    /** If `undefined`, the subscription of the project's dead-letter topic is used. */
    subscription,
    /** How to resolve the dead letters. If `undefined`, they are only listed. */
    as,
    topic,
    limit,
    json: flags.json,
    dryRun: flags['dry-run'],
    messageIds: new Set(flags['message-id']),
    choice: {
      reasons: flags.reason,
      sources: flags.source,
      keys: flags.key,
      leastAgeMs: checkedAge(flags['older-than']),
    },
    /** Settings from flags, which override the environment. */
    settings: {
      ...(store !== undefined && { STORE: store }),
      ...(consumer !== undefined && { CONSUMER: consumer }),
    },
  };
}

export const isChosen = (
  { reasons, sources, keys, leastAgeMs }: Choice,
  info: DeadLetterInfo,
  nowMs: number,
): boolean =>
  (reasons.length === 0 || reasons.includes(info.reason)) &&
  (sources.length === 0 ||
    sources.some(
      (name) => info.source === name || info.source.endsWith(`/subscriptions/${name}`),
    )) &&
  (keys.length === 0 || keys.includes(info.key)) &&
  (leastAgeMs === 0 ||
    (info.firstPublishedMs !== undefined && nowMs - info.firstPublishedMs >= leastAgeMs));

function checkedAs(text: string | undefined): Redrive {
  if (text === 'accept-new' || text === 'keep-old') return text;
  throw new UsageError(
    `--as is ${text === undefined ? 'missing' : `"${text}"`}; it must be accept-new or keep-old`,
  );
}

export const checkedLimit = (text: string | undefined): number =>
  wholeNumber('limit', text, 1, 999_999_999) ?? Number.POSITIVE_INFINITY;

function checkedAge(text: string | undefined): number {
  const ageMs = text === undefined ? 0 : durationMsOf(text);
  if (Number.isNaN(ageMs))
    throw new UsageError(
      `--older-than is "${text}"; it must be a duration with its unit, such as 90s, 1h30m or 2d`,
    );
  return ageMs;
}
