import { errorCodeOf, malformed, ToolkitError } from '../core/errors.ts';
import { tryParseJson } from '../core/json.ts';
import { attribute, documentId, hash, type OutgoingMessage } from '../core/message.ts';
import type { Scheduler, Task } from '../core/ports.ts';
import { consumerScope } from '../dedup/run.ts';
import { delayCountOf } from './attributes.ts';
import { checkedHead, isText, type Packed } from './payloads.ts';

/** The ledger entry and generation that a task belongs to. */
export type LedgerRef = {
  readonly id: string;
  readonly incarnation: string;
  readonly generation: number;
};

/**
 * What a task carries (**wire**). Tasks outlive deployments by up to 31 days, so every older `v`
 * stays readable.
 */
export type TaskBody = Packed & {
  readonly v: 1;
  readonly source: string;
  readonly key: string;
  readonly instruction: string;
  readonly hop: number;
  readonly dueAtMs: number;
  readonly scheduledForMs: number;
  /** The destination topic. Defaults to the release service's final topic. */
  readonly target?: string;
  /** The message's delay count, if the message is stored outside the task. */
  readonly delayCount?: string;
  /** Set only if the message has a ledger entry. */
  readonly ledger?: LedgerRef;
  /** Where that ledger is. A waiting task may lack it. */
  readonly ledgerLocation?: string;
};

type TaskIdentity = Pick<TaskBody, 'source' | 'key' | 'instruction' | 'hop'> & {
  readonly delayCount: string;
};

/**
 * A task's deterministic id. A redelivery or a publisher's retry gets the id of the existing task.
 * A message that is delayed again after its release gets a new id.
 */
export const taskId = ({ source, key, instruction, delayCount, hop }: TaskIdentity): string =>
  hash(JSON.stringify([source, key, instruction, delayCount, hop]));

/**
 * The consumer name under which the release service deduplicates messages that have no ledger
 * entry.
 */
export const releaseConsumer = 'ptk-release';
export const releaseRecordOf = (id: string): string =>
  documentId(consumerScope(releaseConsumer), hash(id));

/**
 * Whether an entry id may be a task id, which is used for messages without an explicit delay id.
 */
export const isTaskId = (id: string): boolean => /^[0-9a-f]{64}$/.test(id);

/** The task id for a ledger entry, unique per generation and hop. */
export const ledgerTaskId = (
  { incarnation, generation }: Omit<LedgerRef, 'id'>,
  hop: number,
): string => hash(JSON.stringify([incarnation, generation, hop]));

const dayMs = 86_400_000;
/**
 * Longer delays are split into hops. A task expires 31 days after creation
 * (`docs/internals/facts.md` C.4), which leaves 13 days for a paused queue.
 */
export const hopMs = 18 * dayMs;
/** The hop length of waiting tasks that are named by their hop count. */
const countedHopMs = 25 * dayMs;

/**
 * When the next task of a chain fires. Computed from the previous task's time, never from a clock.
 */
export const nextHop = (scheduledForMs: number, dueAtMs: number): number =>
  Math.min(dueAtMs, scheduledForMs + hopMs);

/**
 * The highest possible hop number within one generation after this wait. A hop starts a new
 * generation, so only tasks that are named by their hop count go beyond hop 1.
 */
export const hopsOf = (fromMs: number, toMs: number): number =>
  Math.max(1, Math.ceil((toMs - fromMs) / countedHopMs));

/**
 * Picks a queue by rendezvous hashing. Adding a queue moves only its share of the tasks, whereas
 * modulo hashing would move nearly all.
 */
export function taskQueueOf(identity: string, queues: readonly string[]): string {
  if (queues.length === 1) return queues[0] ?? '';
  const ranked = queues
    .map((queue) => [hash(`${queue} ${identity}`), queue] as const)
    .sort(([a], [b]) => (a < b ? 1 : -1));
  return ranked[0]?.[1] ?? '';
}

/** Creates the task for a body. Idempotent. */
export function createDelayTask(
  scheduler: Pick<Scheduler, 'schedule'>,
  queues: readonly string[],
  body: TaskBody,
  named: Partial<Pick<Task, 'id' | 'onTaken'>> = {},
): Promise<void> {
  const delayCount = 'message' in body ? delayCountOf(body.message) : (body.delayCount ?? '0');
  const id = body.ledger ? ledgerTaskId(body.ledger, body.hop) : taskId({ ...body, delayCount });
  return scheduler.schedule({
    queue: taskQueueOf(id, queues),
    id,
    scheduledForMs: body.scheduledForMs,
    body: encodeTask(body),
    ...named,
  });
}

/** Creates the task for the next hop and returns its hop number. */
export async function createNextHopTask(
  { scheduler, queues }: { scheduler: Scheduler; queues: readonly string[] },
  body: TaskBody,
  scheduledForMs = nextHop(body.scheduledForMs, body.dueAtMs),
): Promise<number> {
  const hop = body.hop + 1;
  await createDelayTask(scheduler, queues, { ...body, hop, scheduledForMs });
  return hop;
}

/** A message as JSON, in a task body and in Pub/Sub's REST API. */
export const encodeMessage = (message: OutgoingMessage) => ({
  ...message,
  data: Buffer.from(message.data).toString('base64'),
});

export const encodeTask = (body: TaskBody): Uint8Array =>
  Buffer.from(
    JSON.stringify('payload' in body ? body : { ...body, message: encodeMessage(body.message) }),
  );

/**
 * Parses a task body, or returns the error. Invalid JSON is treated like any other malformed task.
 */
export function readTask(
  text: string,
): { readonly body: TaskBody } | { readonly body?: undefined; readonly error: unknown } {
  try {
    return { body: decodeTask(tryParseJson(text)) };
  } catch (error) {
    return { error: errorCodeOf(error) ? error : malformed('the task body is not a JSON object') };
  }
}

/**
 * @param body the parsed JSON of a task
 * @throws MALFORMED_MESSAGE; SERVICE_UNAVAILABLE for a format newer than this code, which a later
 * deployment will read
 */
export function decodeTask(body: unknown): TaskBody {
  const task = body as Partial<TaskBody & { message: unknown; payload: unknown }> | null;
  if (typeof task !== 'object' || task === null)
    throw malformed('the task body is not a JSON object');
  if (typeof task.v === 'number' && task.v > 1)
    throw new ToolkitError(
      'SERVICE_UNAVAILABLE',
      `the task has format ${task.v}; this release service reads format 1`,
    );
  const { target, ledger, delayCount, payload } = task;
  if (
    task.v !== 1 ||
    !hasFields(task, ['source', 'key', 'instruction'], ['hop', 'dueAtMs', 'scheduledForMs'])
  )
    throw malformed('the task body lacks a field of format 1');
  for (const [name, value] of Object.entries({ target, delayCount }))
    if (value !== undefined && !isText(value))
      throw malformed(`the ${name} of the task body is not a string`);
  if (ledger !== undefined && !hasFields(ledger, ['id', 'incarnation'], ['generation']))
    throw malformed('the ledger of the task body lacks id, incarnation or generation');
  if (payload === undefined) return { ...(task as TaskBody), message: decodeMessage(task.message) };
  if (!hasFields(payload, ['id', 'sha256'], ['bytes']))
    throw malformed('the payload of the task body lacks id, bytes or sha256');
  return task as TaskBody;
}

function hasFields(
  value: unknown,
  texts: readonly string[],
  wholeNumbers: readonly string[],
): boolean {
  const fields = Object(value) as Readonly<Record<string, unknown>>;
  return (
    texts.every((name) => isText(fields[name])) &&
    wholeNumbers.every((name) => Number.isSafeInteger(fields[name]))
  );
}

function decodeMessage(encoded: unknown): OutgoingMessage {
  const { data, ...head } = (encoded ?? {}) as Record<string, unknown>;
  const bytes = Buffer.from(isText(data) ? data : '', 'base64');
  // `Buffer.from` ignores invalid base64, which would publish a partial message.
  if (bytes.toString('base64') !== data)
    throw malformed('the data of the task body is missing or not valid base64');
  return { data: bytes, ...checkedHead(head, 'the task body') };
}

/**
 * What a task calls: `POST /tasks/release` of an App Engine service (the default service if
 * absent), or of a URL, with an OIDC token for that URL.
 */
export type ReleaseTarget =
  { readonly service?: string | undefined } | { readonly url: string; readonly account: string };

/**
 * The attributes that releasing removes from a task's message. A redrive needs them to know the
 * target, and that the message is not due yet.
 */
export const instructionsOf = ({ target, scheduledForMs, dueAtMs }: TaskBody) => ({
  ...(target !== undefined && { [attribute.target]: target }),
  ...(scheduledForMs < dueAtMs && { [attribute.deliverAt]: new Date(dueAtMs).toISOString() }),
});
