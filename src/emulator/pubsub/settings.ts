import { invalidArgument, unimplemented } from '../core/grpc.ts';
import { checkedExports, type Exports, exportFields } from './exports.ts';
import { parseFilter } from './filter.ts';
import { msOf } from './messages.ts';
import { within } from './ranges.ts';

export type Duration = { readonly seconds: string; readonly nanos: number };
export type PushConfig = {
  readonly pushEndpoint: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly oidcToken?: { readonly serviceAccountEmail: string; readonly audience: string } | null;
  readonly noWrapper?: { readonly writeMetadata: boolean } | null;
};
export type DeadLetterPolicy = {
  readonly deadLetterTopic: string;
  readonly maxDeliveryAttempts: number;
};
export type RetryPolicy = {
  readonly minimumBackoff: Duration | null;
  readonly maximumBackoff: Duration | null;
};

/** A subscription in its wire format. */
export type SubscriptionSettings = Exports & {
  readonly name: string;
  readonly topic: string;
  readonly pushConfig: PushConfig | null;
  readonly ackDeadlineSeconds: number;
  readonly retainAckedMessages: boolean;
  readonly messageRetentionDuration: Duration | null;
  readonly labels: Readonly<Record<string, string>>;
  readonly enableMessageOrdering: boolean;
  readonly expirationPolicy: { readonly ttl: Duration | null } | null;
  readonly filter: string;
  readonly deadLetterPolicy: DeadLetterPolicy | null;
  readonly retryPolicy: RetryPolicy | null;
  readonly detached: boolean;
  readonly enableExactlyOnceDelivery: boolean;
  readonly state: string;
};

const day = 86_400;
const ranges = {
  ackDeadlineSeconds: [10, 600],
  retentionSeconds: [600, 31 * day],
  expirationSeconds: [day, Number.POSITIVE_INFINITY],
  maxDeliveryAttempts: [5, 100],
  backoffMs: [0, 600_000],
} as const;

const duration = (seconds: number): Duration => ({ seconds: String(seconds), nanos: 0 });

/** Validates subscription settings, and fills in defaults (`docs/internals/facts.md` A.3, A.5). */
export function normalized(asked: SubscriptionSettings): SubscriptionSettings {
  refuseTransforms(asked);
  checkPushConfig(asked.pushConfig);
  const retention = asked.messageRetentionDuration ?? duration(7 * day);
  const ackDeadlineSeconds = asked.ackDeadlineSeconds || 10;
  within('ack_deadline_seconds', ackDeadlineSeconds, ranges.ackDeadlineSeconds);
  checkRetention(retention);
  // A policy without a ttl means that the subscription never expires.
  checkDuration('expiration_policy.ttl', asked.expirationPolicy?.ttl, ranges.expirationSeconds);
  parseFilter(asked.filter);
  const exported = { ...asked, ...checkedExports(asked) };
  checkDelivery(exported);
  return {
    ...exported,
    ackDeadlineSeconds,
    messageRetentionDuration: retention,
    expirationPolicy: asked.expirationPolicy ?? { ttl: duration(31 * day) },
    deadLetterPolicy: asked.deadLetterPolicy?.deadLetterTopic
      ? deadLetterPolicy(asked.deadLetterPolicy)
      : null,
    retryPolicy: asked.retryPolicy && retryPolicy(asked.retryPolicy),
    pushConfig: asked.pushConfig ?? { pushEndpoint: '', attributes: {} },
    detached: false,
    state: 'ACTIVE',
  };
}

function checkDuration(
  field: string,
  given: Duration | null | undefined,
  range: readonly [number, number],
): void {
  if (given) within(`${field} in seconds`, msOf(given) / 1_000, range);
}

export const checkRetention = (retention: Duration | null): void =>
  checkDuration('message_retention_duration', retention, ranges.retentionSeconds);

export function refuseTransforms(asked: Readonly<Record<string, unknown>>): void {
  if (Array.isArray(asked.messageTransforms) && asked.messageTransforms.length > 0)
    throw unimplemented('message transforms');
}

/** Messages are pulled, pushed, or written to one other service. */
function checkDelivery(settings: SubscriptionSettings): void {
  const exports = Object.entries(exportFields).flatMap(([name, field]) =>
    settings[field] ? name : [],
  );
  const ways = settings.pushConfig?.pushEndpoint ? ['push_config', ...exports] : exports;
  if (ways.length > 1)
    throw invalidArgument(`the subscription has ${ways.join(' and ')}; it may have one of them`);
  if (settings.enableExactlyOnceDelivery && ways.length > 0)
    throw invalidArgument(
      `exactly-once delivery is for messages that are pulled, not for ${exports[0] ?? 'push'}`,
    );
}

function checkPushConfig(config: PushConfig | null): void {
  if (!config?.pushEndpoint) return;
  if (!URL.canParse(config.pushEndpoint) || !/^https?:/.test(config.pushEndpoint))
    throw invalidArgument(`push endpoint "${config.pushEndpoint}" is not an http URL`);
  if (config.oidcToken && !config.oidcToken.serviceAccountEmail)
    throw invalidArgument('oidc_token has no service_account_email');
  for (const [name, value] of Object.entries(config.attributes)) {
    if (name !== 'x-goog-version')
      throw invalidArgument(`the push attribute "${name}" is not known; x-goog-version is`);
    if (value !== 'v1' && value !== 'v1beta2')
      throw unimplemented(`x-goog-version ${value} of push`);
  }
}

function deadLetterPolicy({
  deadLetterTopic,
  maxDeliveryAttempts,
}: DeadLetterPolicy): DeadLetterPolicy {
  const attempts = maxDeliveryAttempts || 5;
  within('max_delivery_attempts', attempts, ranges.maxDeliveryAttempts);
  return { deadLetterTopic, maxDeliveryAttempts: attempts };
}

function retryPolicy({ minimumBackoff, maximumBackoff }: RetryPolicy): RetryPolicy {
  const [least, most] = [minimumBackoff ?? duration(10), maximumBackoff ?? duration(600)];
  within('minimum_backoff in ms', msOf(least), ranges.backoffMs);
  within('maximum_backoff in ms', msOf(most), ranges.backoffMs);
  if (msOf(least) > msOf(most)) {
    throw invalidArgument(
      `minimum_backoff is ${msOf(least)} ms, longer than maximum_backoff with ${msOf(most)} ms`,
    );
  }
  return { minimumBackoff: least, maximumBackoff: most };
}

const changeable = {
  ack_deadline_seconds: 'ackDeadlineSeconds',
  push_config: 'pushConfig',
  retain_acked_messages: 'retainAckedMessages',
  message_retention_duration: 'messageRetentionDuration',
  labels: 'labels',
  expiration_policy: 'expirationPolicy',
  dead_letter_policy: 'deadLetterPolicy',
  retry_policy: 'retryPolicy',
  enable_exactly_once_delivery: 'enableExactlyOnceDelivery',
  ...exportFields,
} as const satisfies Record<string, keyof SubscriptionSettings>;

/** Applies an update mask. The name, topic, ordering and filter cannot be changed. */
export function updated(
  current: SubscriptionSettings,
  asked: SubscriptionSettings,
  paths: readonly string[],
): SubscriptionSettings {
  if (paths.length === 0) throw invalidArgument('update_mask is empty');
  const changes = paths.map((path) => {
    if (!Object.hasOwn(changeable, path))
      throw invalidArgument(`update_mask names "${path}", which cannot be changed`);
    const field = changeable[path as keyof typeof changeable];
    return [field, asked[field]];
  });
  return {
    ...normalized({ ...current, ...Object.fromEntries(changes) }),
    detached: current.detached,
  };
}

/**
 * The delay before a redelivery. It starts at the minimum back-off, and doubles with each further
 * failure up to the maximum.
 */
export function backoffMs(policy: RetryPolicy | null, failures: number): number {
  if (!policy?.minimumBackoff || !policy.maximumBackoff) return 0;
  return Math.min(msOf(policy.minimumBackoff) * 2 ** (failures - 1), msOf(policy.maximumBackoff));
}
