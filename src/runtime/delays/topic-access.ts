import { ToolkitError } from '../../shared/core/errors.ts';
import { permissionDenied } from '../../shared/core/grants.ts';
import { belongsToAnotherService } from '../../shared/delay/decide-due.ts';
import type { DelayRecord } from '../../shared/delay/ledger.ts';
import type { RuntimeContext } from '../context/context.ts';

/**
 * Asks Pub/Sub whether this account may publish another service's message. A claim that ends in a
 * denial would keep that service from cancelling the message, and from creating its task.
 * @returns a function that gives the denial of an entry; none if Pub/Sub does not answer
 */
export function topicDenialsOf(broker: RuntimeContext['broker'], ownQueues: readonly string[]) {
  const permitted = new Set<string>();
  return async (record: DelayRecord): Promise<ToolkitError | undefined> => {
    const { target } = record;
    if (permitted.has(target) || !belongsToAnotherService(record, ownQueues)) return undefined;
    const mayPublish = await broker.mayPublish(target).catch(() => undefined);
    if (mayPublish) permitted.add(target);
    if (mayPublish !== false) return undefined;
    const text = `this account may not publish to ${target}, or the topic does not exist`;
    return new ToolkitError('SERVICE_UNAVAILABLE', text, { code: permissionDenied });
  };
}
