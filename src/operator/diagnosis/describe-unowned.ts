import { ordering } from '../../shared/backends/google/safe-resources.ts';
import { gcloudIn } from '../../shared/core/gcloud.ts';
import { quotedConsumer } from '../../shared/core/quoted.ts';
import type { UnownedWork } from './decide-unowned.ts';

/** A stored name may be empty or malformed. */
const word = (name: string, placeholder: string): string =>
  /^[A-Za-z][\w.:~+%/-]*$/.test(name) ? name : placeholder;

/** `command` creates a subscription that receives no messages, and so runs only the stored work. */
export function describeUnowned(work: UnownedWork) {
  const { consumer, subscription, project, topic, kinds, newConsumer, successor } = work;
  const lost = `nothing runs what it stored for the consumer ${quotedConsumer(consumer)}: ${kinds.join(', ')}.`;
  const subscribe = `subscribe to ${quotedConsumer(subscription)} with { consumer: ${quotedConsumer(consumer)} }`;
  if (newConsumer !== undefined)
    return {
      summary: `The subscription ${quotedConsumer(subscription)} now has the consumer ${quotedConsumer(newConsumer)}, so ${lost}`,
      advice: `Stop its publishers, and ${subscribe} again until this work is done.`,
    };
  if (successor !== undefined)
    return {
      summary: `The subscription ${quotedConsumer(subscription)} was deleted and ${quotedConsumer(successor)} has not taken over, so ${lost}`,
      advice: `Check that the service of ${quotedConsumer(successor)} is running, and grant its account roles/pubsub.viewer on the project, so that it can see the deletion.`,
    };
  return {
    summary: `The subscription ${quotedConsumer(subscription)} was deleted, so ${lost}`,
    advice: `Create it again with a filter that matches nothing, and ${subscribe} until this work is done. Then delete it.`,
    command: gcloudIn(word(project, 'PROJECT')).createSubscription(
      word(subscription, 'NAME'),
      word(topic, 'TOPIC'),
      `--message-filter=attributes:never_set ${ordering.flags}`,
    ),
  };
}
