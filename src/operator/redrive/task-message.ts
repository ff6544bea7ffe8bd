import { attempted, type ErrorCode, errorCodeOf, textOf } from '../../shared/core/errors.ts';
import { tryParseJson } from '../../shared/core/json.ts';
import { filterAttributes } from '../../shared/core/message.ts';
import type { PayloadStore } from '../../shared/core/ports.ts';
import { messageToRelease } from '../../shared/delay/attributes.ts';
import { unpack } from '../../shared/delay/payloads.ts';
import { decodeTask, instructionsOf, type TaskBody } from '../../shared/delay/tasks.ts';
import { type DeadLetterInfo, parseDeadLetter } from '../../shared/failures/redrive/parse.ts';

/** INVALID_SETTINGS means that the payload store cannot be reached from this process. */
const unreadable: readonly (ErrorCode | undefined)[] = [
  'PAYLOAD_MISSING',
  'MALFORMED_MESSAGE',
  'INVALID_SETTINGS',
];
const taskId = /^[\da-f]{64}$/;

/**
 * The task that a dead letter holds instead of a message, because the task's last attempt could not
 * read the message.
 */
function taskOf({ deadLetter, originId }: DeadLetterInfo): TaskBody | undefined {
  if (!taskId.test(originId)) return undefined;
  return attempted(() => decodeTask(tryParseJson(Buffer.from(deadLetter.message.data).toString())));
}

/**
 * If the dead letter holds a task, replaces the task with the message that it was to deliver;
 * otherwise returns the dead letter unchanged. The sequence number of such a message was never
 * read, so its stream still waits for it.
 * @returns a string with the reason if the message cannot be loaded
 * @throws STORE_UNAVAILABLE
 */
export async function withTaskMessage(
  info: DeadLetterInfo,
  openPayloads?: () => Promise<PayloadStore>,
): Promise<DeadLetterInfo | string> {
  const task = taskOf(info);
  if (!task) return info;
  const { deadLetter } = info;
  try {
    const message = messageToRelease(await unpack(await openPayloads?.(), task));
    const attributes = {
      ...message.attributes,
      ...filterAttributes(deadLetter.message.attributes, (name) => name.startsWith('ptk-dead-')),
      ...instructionsOf(task),
    };
    return {
      ...parseDeadLetter({ ...deadLetter, message: { ...message, attributes } }),
      isSequenceConsumed: false,
    };
  } catch (error) {
    if (!unreadable.includes(errorCodeOf(error))) throw error;
    return `the dead letter holds a task instead of its message, and ${textOf(error)}`;
  }
}
