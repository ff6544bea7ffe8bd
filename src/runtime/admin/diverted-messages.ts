import { lazy } from '../../shared/core/lazy.ts';
import { fullTopicName } from '../../shared/core/message.ts';
import { quoted } from '../../shared/core/quoted.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import { awaitsInReplay, diversionOf } from '../../shared/fifo/commands/decide-diversion.ts';
import { cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { cursorNamesOf } from '../../shared/fifo/stream-names.ts';
import type { RuntimeContext } from '../context/context.ts';

/**
 * A cursor has passed its diverted messages, so the consumer drops them as duplicates until the
 * stream is replayed. The returned function explains why a redrive must wait for that, if so.
 * @param sourceTopic the full name of the topic that the messages are redriven from, if known
 */
export function createDiversionCheck(context: RuntimeContext, sourceTopic: string | undefined) {
  const registry = lazy(() => context.registry());
  const fullName = (topic: string) => fullTopicName(topic, context.config.projectId);

  return async ({ reason, sequenceRef, deadLetter }: DeadLetterInfo, targetTopic: string) => {
    if (reason !== 'unknown' || !sequenceRef) return undefined;
    const [{ subscriptions }, { cursors }] = await Promise.all([registry(), context.store()]);
    // A service that may not read its subscription registers no topic.
    const readers = subscriptions.filter(({ topic }) => !topic || topic === fullName(targetTopic));
    let advice: string | undefined;
    for (const { consumer } of readers)
      for (const stream of cursorNamesOf(deadLetter.message, sequenceRef.stream)) {
        const cursor = await cursors.get(cursorKeyOf(consumer, stream));
        if (!cursor) continue;
        // Consumers that share a diversion topic may recover one at a time.
        if (awaitsInReplay(cursor.record, sequenceRef)) return undefined;
        const diversion = diversionOf(cursor.record, sequenceRef);
        if (diversion && (!sourceTopic || sourceTopic === fullName(diversion.topic)))
          advice ??= `its stream is still diverted; first run \`streams replay ${quoted(stream)} --from ${diversion.from} --consumer ${quoted(consumer)}\``;
      }
    return advice;
  };
}
