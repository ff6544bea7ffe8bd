import { errorWithInfo } from '../core/error-info.ts';
import { firstNameIn, type RpcError, status } from '../core/grpc.ts';
import type { Time } from '../core/time.ts';

/** Production's quota of administrator operations (`docs/internals/facts.md` A.12). */
const operationsPerMinute = 6_000;
const minuteMs = 60_000;

/** The methods that do not count against Pub/Sub's quota of administrator operations. */
const messageMethods = new Set([
  'Publish',
  'Pull',
  'StreamingPull',
  'Acknowledge',
  'ModifyAckDeadline',
]);

/**
 * The request fields that may name the project whose quota is charged. The first field that is set
 * decides, because it names the request's own resource; later ones may be in another project.
 */
const resourceFields = [
  'parent',
  'project',
  'name',
  'resource',
  'subscription',
  'snapshot',
  'topic',
];

/**
 * Counts administrator operations per project in one-minute windows. A window starts with the first
 * operation after the previous window has ended.
 */
export function createAdminQuota(time: Time) {
  const minutes = new Map<string, { readonly endsAtMs: number; readonly used: number }>();
  return {
    /** @throws RpcError RESOURCE_EXHAUSTED if the call counts and its project has no quota left */
    charge(method: string, request: object): void {
      const project = messageMethods.has(method) ? undefined : projectOf(request);
      if (project === undefined) return;
      const nowMs = time.nowMs();
      const last = minutes.get(project);
      const { endsAtMs, used } =
        last && nowMs < last.endsAtMs ? last : { endsAtMs: nowMs + minuteMs, used: 0 };
      if (used >= operationsPerMinute) throw exhausted(project);
      minutes.set(project, { endsAtMs, used: used + 1 });
    },
    reset: (): void => minutes.clear(),
  };
}

/**
 * The project that a request is about; `undefined` for a malformed name, which is rejected later.
 */
const projectOf = (request: object): string | undefined =>
  /^projects\/[^/]{1,255}(?=\/|$)/.exec(firstNameIn(request, resourceFields))?.[0];

const exhausted = (project: string): RpcError =>
  errorWithInfo(
    status.RESOURCE_EXHAUSTED,
    `Quota exceeded: ${project} may make ${operationsPerMinute} administrator operations per minute (pubsub.googleapis.com/administrator).`,
    {
      reason: 'RATE_LIMIT_EXCEEDED',
      domain: 'googleapis.com',
      metadata: {
        service: 'pubsub.googleapis.com',
        quota_metric: 'pubsub.googleapis.com/administrator',
        consumer: project,
      },
    },
  );
