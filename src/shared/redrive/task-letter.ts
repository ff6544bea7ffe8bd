import { type ErrorCode, errorCodeOf, textOf } from '../core/errors.ts';
import { attribute } from '../core/message.ts';
import type { PayloadStore } from '../core/ports.ts';
import { released } from '../delay/attributes.ts';
import { unpack } from '../delay/payloads.ts';
import { decodeTask, type TaskBody } from '../delay/tasks.ts';
import { type Case, caseOf } from './case.ts';

/** The last one: where payloads are kept cannot be reached from here. */
const unreadable: readonly (ErrorCode | undefined)[] = ['PAYLOAD_MISSING', 'MALFORMED_MESSAGE', 'INVALID_SETTINGS'];
const taskId = /^[\da-f]{64}$/;

/** The task that a letter holds instead of a message: at its last attempt the message could not be read. */
function taskOf({ letter, originId }: Case): TaskBody | undefined {
  if (!taskId.test(originId)) return undefined;
  try {
    return decodeTask(JSON.parse(Buffer.from(letter.message.data).toString()));
  } catch {
    return undefined;
  }
}

/**
 * The letter as it would be with the message that its task was to bring; any other letter as it is. Nobody could read the number of such a message, so its
 * stream waits for it still.
 * @returns a text that says why the message cannot be had
 * @throws STORE_UNAVAILABLE
 */
export async function withItsMessage(found: Case, openPayloads: (() => Promise<PayloadStore>) | undefined): Promise<Case | string> {
  const task = taskOf(found);
  if (!task) return found;
  const { letter } = found;
  try {
    const message = released(await unpack(await openPayloads?.(), task));
    const why = Object.entries(letter.message.attributes).filter(([name]) => name.startsWith('ptk-dead-'));
    const attributes = {
      ...message.attributes,
      ...Object.fromEntries(why),
      ...(task.target !== undefined && { [attribute.target]: task.target }),
      ...(task.scheduledForMs < task.dueAtMs && { [attribute.deliverAt]: new Date(task.dueAtMs).toISOString() }),
    };
    return { ...caseOf({ ...letter, message: { ...message, attributes } }), isNumberOver: false };
  } catch (error) {
    if (!unreadable.includes(errorCodeOf(error))) throw error;
    return `the letter holds the task that was to bring its message, and ${textOf(error)}`;
  }
}
