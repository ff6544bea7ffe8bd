import type { Diagnosis } from '../../shared/core/diagnosis.ts';

const mostNamed = 3;
const recovery =
  'publish it again under a new key or, if the topic retains messages, seek the subscription to a time before it';

/** The summary and the advice for a message that is older than the known subscriptions. */
export function predatedTexts({
  evidence,
  subscriptions,
}: NonNullable<Diagnosis['predates']>): readonly string[] {
  const more = subscriptions.length > mostNamed ? ', …' : '';
  const known = `every known subscription of its topic (${subscriptions.slice(0, mostNamed).join(', ')}${more})`;
  switch (evidence) {
    case 'created-later':
      return [
        `The message is older than ${known}, so it will probably never be delivered.`,
        'A subscription does not receive earlier messages; only an older one that is not registered in this database can have it.',
        `To deliver it, ${recovery}.`,
      ];
    case 'used-later':
      return [
        'The message has not been delivered yet.',
        `It was published before the first recorded use of ${known}.`,
        'It may be in the backlog of a subscription that already existed, such as one that Terraform created.',
        `If none existed, nothing will receive it: ${recovery}.`,
      ];
    case 'none-known':
      return [
        'The message has not been delivered yet.',
        'No subscription of its topic is registered in this database.',
        'It may be in the backlog of a subscription whose service has not started, or has been handled by a service with another database.',
        'If the topic had no subscription when it was published, nothing will receive it.',
      ];
  }
}
