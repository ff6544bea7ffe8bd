import type { Runtime } from '../src/runtime/runtime.ts';
import type { OutgoingMessage } from '../src/shared/core/message.ts';
import type { PushService } from './push-service.ts';
import { consumerOf, type LoadedSink, sinkService, sinkTopicOf } from './sink-service.ts';

/**
 * Runs the sink once per message. With a topic as sink, a sequence number whose message ends here
 * is passed on as a tombstone.
 */
export async function dedupService<Transaction>(
  runtime: Runtime<Transaction>,
  sink: LoadedSink,
): Promise<PushService> {
  const topic = sinkTopicOf(runtime);
  const consumer = consumerOf(runtime, sink);
  const tombstones = topic && {
    tombstones: async (message: OutgoingMessage) =>
      void (await runtime.publisher.publish(topic, [message])),
  };
  if (consumer.mode === 'inbox') await runtime.store();
  return sinkService(runtime, { ...consumer, lease: { ...consumer.lease, ...tombstones } }, sink);
}
