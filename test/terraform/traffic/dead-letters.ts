import { PubSub } from '@google-cloud/pubsub';
import { attribute } from '../../../src/shared/core/message.ts';
import { until } from '../../support/time/until.ts';
import type { TrafficEnv } from './messages.ts';

/**
 * Publishes a message that can never be handled to whatever is published to.
 *
 * @returns for which function it did not end, as the only one, in the subscription that keeps its
 * dead letters
 */
export async function deadLetters({
  projectId,
  outputs,
  stage,
}: TrafficEnv): Promise<readonly string[]> {
  const { pubsub: broker } = stage.emulator;
  const { final, delayed } = outputs.topics as Record<string, string>;
  const keeping = Object.entries(outputs.dead_letter_subscriptions as Record<string, string>);
  if (keeping.length === 0) return ['the deployment has no subscription for dead letters'];
  const pubsub = new PubSub({ projectId, apiEndpoint: broker.address, emulatorMode: true });
  try {
    for (const topic of [final, delayed])
      if (topic)
        await pubsub
          .topic(topic)
          .publishMessage({ data: Buffer.from('hopeless'), attributes: { [attribute.key]: '' } });
    const names = keeping.map(([, name]) => name);
    await until(`each of ${names.join(', ')} has a dead letter`, () =>
      names.every((name) => broker.backlog(name) > 0),
    );
    return keeping.flatMap(([who, name]) => {
      const reasons = broker
        .messages(name)
        .map(({ message }) => message.attributes[attribute.deadReason]);
      return reasons.join() === 'malformed'
        ? []
        : [`${name} keeps ${reasons.length} letters of ${who}; it must be one, which is malformed`];
    });
  } finally {
    await pubsub.close();
  }
}
