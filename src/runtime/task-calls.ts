import { errorCodeOf, textOf } from '../shared/core/errors.ts';
import type { Log, Meter } from '../shared/core/ports.ts';
import type { DispatchedTask, Released } from '../shared/delay/dispatch.ts';
import { codeOf, grpcCode } from '../shared/google/grpc.ts';

export type TaskCallsParts = {
  /** As `createRelease` makes it. */
  readonly release: (task: DispatchedTask) => Promise<Released>;
  /** Full names: tasks of other queues release nothing. */
  readonly queues: readonly string[];
  /** Checks the OIDC token that a task comes with, and rejects where it is none for us. Without this function only App Engine's own header counts. */
  readonly verify?: ((token: string) => Promise<void>) | undefined;
  readonly log: Log;
  readonly meter?: Meter | undefined;
};

/** A request as Node's `http` has it, its names in lower case; `body` is text, or what a parser in front has made of it. */
export type TaskCall = { readonly headers: Readonly<Record<string, string | string[] | undefined>>; readonly body: unknown };
export type TaskAnswer = { readonly status: number; readonly text?: string };

/** A task that failed so often waits for its queue's longest pause: an error in the log then raises the alert. */
const manyAttempts = 10;

type TaskHeaders = { readonly queue: string | undefined; readonly task: string; readonly retries: string | undefined };

/** Cloud Tasks names its headers by the kind of target. */
const headersOf = ({ headers }: TaskCall, kind: 'appengine' | 'cloudtasks'): TaskHeaders => {
  const textAt = (name: string) => headers[`x-${kind}-${name}`]?.toString();
  return { queue: textAt('queuename'), task: textAt('taskname') ?? '', retries: textAt('taskretrycount') };
};

/**
 * Answers the calls of Cloud Tasks. App Engine strips `X-AppEngine-*` from outside calls, so the queue's name proves where a call comes from; elsewhere
 * an OIDC token does. 200: the task is done. Any other status has the queue try it again. 503 also slows the whole queue, and says that a service is down;
 * a failure of this task alone is 500. Where another dispatch is at it, the answer is the one of 409 and 429 that slows no queue (`docs/facts.md` C.5).
 */
export function createTaskCalls({ release, queues, verify, log, meter }: TaskCallsParts): (call: TaskCall) => Promise<TaskAnswer> {
  const busy = verify ? 409 : 429;
  const names = new Set(queues.map((queue) => queue.slice(queue.lastIndexOf('/') + 1)));

  /** What the task's headers say, or why they are not believed. */
  const admitted = async (call: TaskCall): Promise<TaskHeaders | 'header' | 'queue' | 'token'> => {
    const [, token] = /^Bearer (.+)$/i.exec(call.headers.authorization?.toString() ?? '') ?? [];
    const headers = headersOf(call, verify && token ? 'cloudtasks' : 'appengine');
    if (headers.queue === undefined) return 'header';
    if (verify && !token) return 'token';
    try {
      await verify?.(token ?? '');
    } catch (error) {
      log.warn({ reason: textOf(error) }, 'token refused');
      return 'token';
    }
    if (names.has(headers.queue)) return headers;
    // No call from outside comes so far: a message waits in a queue that is not known here any more.
    log.warn({ queue: headers.queue, task: headers.task }, 'task refused: its queue is not in TASK_QUEUES');
    return 'queue';
  };

  return async (call) => {
    const headers = await admitted(call);
    if (typeof headers === 'string') {
      meter?.record('ptk.delay.forged', { reason: headers });
      log.info({ reason: headers }, 'call refused: no task of our queues');
      return { status: 403, text: 'only tasks of our queues may release' };
    }
    const { queue = '', task: id } = headers;
    const attempt = Number(headers.retries ?? 0) + 1;
    const about = { task: id, queue, attempt };
    try {
      const released = await release({ id, queue, body: taskTextOf(call.body), attempt });
      log[released.kind === 'deadLettered' ? 'warn' : 'debug']({ ...about, ...released }, 'released');
      return { status: released.kind === 'busy' ? busy : 200 };
    } catch (error) {
      if (attempt < manyAttempts) log.warn({ ...about, reason: textOf(error) }, 'not released');
      else log.error({ ...about, reason: textOf(error) }, 'still not released');
      return { status: isDown(error) ? 503 : 500 };
    }
  };
}

/** What the task carries, also where a parser in front has read it already. */
function taskTextOf(body: unknown): string {
  if (typeof body === 'string') return body;
  if (body === undefined) return '';
  return Buffer.isBuffer(body) ? body.toString() : JSON.stringify(body);
}

/** What a service answers about one topic or queue: it is not there, we may not use it, or its own settings are in the way. */
const ofOneResource: readonly unknown[] = [grpcCode.notFound, 7, grpcCode.failedPrecondition];

/** Whether the tasks behind this one would fail as well. */
function isDown(error: unknown): boolean {
  const code = errorCodeOf(error);
  return code === 'STORE_UNAVAILABLE' || (code === 'SERVICE_UNAVAILABLE' && !ofOneResource.includes(codeOf((error as Error).cause)));
}
