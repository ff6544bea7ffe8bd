import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { lacksSignature, unsignedTokenText } from '../../shared/backends/google/oidc.ts';
import { answerProbe, answerProbeAt } from '../../shared/backends/transports/route-probes.ts';
import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Log, Meter } from '../../shared/core/ports.ts';
import { type WakeUp, wakeUpOf } from '../../shared/delay/decide-wake-ups.ts';
import type { DispatchedTask, Released } from '../../shared/delay/dispatch.ts';
import { bearerTokenOf, type HttpCall, type HttpReply, textOfBody } from '../context/http.ts';

export type TaskCallsParts = {
  /** The function that `createRelease` returns. */
  readonly release: (task: DispatchedTask) => Promise<Released>;
  /**
   * Handles the wake-up of a receiver; `undefined` if this process has none for that subscription.
   */
  readonly wake?: ((wakeUp: WakeUp) => Promise<HttpReply | undefined>) | undefined;
  /** Full names of the accepted queues. Tasks from other queues are rejected. */
  readonly queues: readonly string[];
  /**
   * Verifies a task's OIDC token and rejects if it is invalid. With `platform`, the platform has
   * authenticated the caller. If absent, only App Engine's own header authenticates a request.
   */
  readonly verify?: ((token: string) => Promise<void>) | 'platform' | undefined;
  readonly log: Log;
  readonly meter?: Meter | undefined;
};

/**
 * After this many attempts a task waits for its queue's maximum back-off, so the failure is logged
 * as an error, which raises the alert.
 */
const alertAfterAttempts = 10;

/** The size limit of a request body, which is larger than any task. */
const maxBodyBytes = 2_000_000;

const platformFix = "set RELEASE_TOKEN=platform, or pass release: { token: 'platform' } to connect";

/** For each reason to refuse a request: its label in logs and metrics, and the answer to a probe. */
const refusals = {
  header: { reason: 'header', answer: 'tokenRejected' },
  token: { reason: 'token', answer: 'tokenRejected' },
  signature: { reason: 'token', answer: 'unsignedToken' },
  queue: { reason: 'queue', answer: 'unknownQueue' },
} as const;

/** The header prefix depends on the task's target type. */
const headersOf = ({ headers }: HttpCall, kind: 'appengine' | 'cloudtasks') => {
  const header = (name: string) => headers[`x-${kind}-${name}`]?.toString();
  return {
    queue: header('queuename'),
    task: header('taskname') ?? '',
    retries: header('taskretrycount'),
  };
};

/**
 * Handles requests from Cloud Tasks. App Engine strips `X-AppEngine-*` from external requests, so
 * there the queue header authenticates a request; elsewhere an OIDC token does. 200 completes the
 * task, and any other status retries it. 503 means a service is down and also slows the whole
 * queue; 500 means only this task failed. If another dispatch holds the task, the status is 409 or
 * 429, whichever does not slow the queue (`docs/internals/facts.md` C.5).
 */
export function createTaskCalls({
  release,
  wake,
  queues,
  verify,
  log,
  meter,
}: TaskCallsParts): (call: HttpCall) => Promise<HttpReply> {
  const busy = verify ? 409 : 429;
  const names = new Set(queues.map(shortName));

  const checkToken = async (token: string | undefined) => {
    if (typeof verify !== 'function') return undefined;
    if (!token) return 'token';
    if (lacksSignature(token)) {
      log.warn({}, unsignedTokenText(platformFix));
      return 'signature';
    }
    try {
      await verify(token);
      return undefined;
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'token rejected');
      return 'token';
    }
  };

  /** The task's headers, or the reason for refusing the request. */
  const authenticate = async (call: HttpCall) => {
    const token = bearerTokenOf(call);
    const isHttpTask = verify === 'platform' || (verify && token);
    const headers = headersOf(call, isHttpTask ? 'cloudtasks' : 'appengine');
    if (headers.queue === undefined) return 'header';
    const refusal = await checkToken(token);
    if (refusal) return refusal;
    if (names.has(headers.queue)) return headers;
    // External requests never get this far, so a real message is waiting in a queue that is no
    // longer configured.
    log.warn(
      { queue: headers.queue, task: headers.task },
      'task refused: its queue is not in TASK_QUEUES',
    );
    return 'queue';
  };

  const notReceivedHere = (subscription: string): HttpReply => {
    const fix =
      'pass the endpoint option to its receive call; until then its retries run at the next tick';
    log.warn(
      { subscription },
      `a wake-up came for a subscription that this service does not receive: ${fix}`,
    );
    return { status: 200 };
  };

  return async (call) => {
    const headers = await authenticate(call);
    if (typeof headers === 'string') {
      const { reason, answer } = refusals[headers];
      const probed = answerProbe(call.headers, answer);
      if (probed) return probed;
      meter?.record('ptk.delay.forged', { reason });
      log.info({ reason }, 'request rejected: not a task from a configured queue');
      return { status: 403, text: 'only tasks from the configured queues may release messages' };
    }
    const probed = answerProbeAt(call.headers, { kind: 'release' });
    if (probed) return probed;
    const bytes = await call.readBody?.(maxBodyBytes);
    if (bytes && 'status' in bytes) return bytes;
    const body = textOfBody(bytes ?? call.body);
    const wakeUp = wakeUpOf(body);
    if (wakeUp) return (await wake?.(wakeUp)) ?? notReceivedHere(wakeUp.subscription);
    const { queue = '', task: id } = headers;
    const attempt = Number(headers.retries ?? 0) + 1;
    const logFields = { task: id, queue, attempt };
    try {
      const released = await release({ id, queue, body, attempt });
      log[released.kind === 'deadLettered' ? 'warn' : 'debug'](
        { ...logFields, ...released },
        'released',
      );
      return { status: released.kind === 'busy' ? busy : 200 };
    } catch (error) {
      if (attempt < alertAfterAttempts)
        log.warn({ ...logFields, reason: textOf(error) }, 'not released');
      else log.error({ ...logFields, reason: textOf(error) }, 'still not released');
      return { status: isDown(error) ? 503 : 500 };
    }
  };
}

/**
 * gRPC codes that concern a single topic or queue: not found, permission denied, or blocked by its
 * own configuration.
 */
const singleResourceCodes: readonly unknown[] = [
  grpcCode.notFound,
  grpcCode.permissionDenied,
  grpcCode.failedPrecondition,
];

/** Whether other tasks would fail too. */
function isDown(error: unknown): boolean {
  const code = errorCodeOf(error);
  return (
    code === 'STORE_UNAVAILABLE' ||
    (code === 'SERVICE_UNAVAILABLE' &&
      !singleResourceCodes.includes(codeOf((error as Error).cause)))
  );
}
