import type { Stage } from '../../../terraform/hooks/stage.ts';
import { type Arguments, type Commands, fullName, pairsOf, restApi } from './command.ts';

const settingFlags = [
  'ack-deadline=',
  'dead-letter-topic=',
  'enable-exactly-once-delivery',
  'expiration-period=',
  'max-delivery-attempts=',
  'max-retry-delay=',
  'message-retention-duration=',
  'min-retry-delay=',
  'push-auth-service-account=',
  'push-auth-token-audience=',
  'push-endpoint=',
  'retain-acked-messages',
];

const unitSeconds: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 };

/** The fields of a subscription that the flags set. */
function settingsOf({ project, has, optional, required }: Arguments) {
  const duration = (flag: string) =>
    optional(flag)?.replace(
      /^(\d+)([smhd]?)$/,
      (_, count, unit) => `${count * (unitSeconds[unit] ?? 1)}s`,
    );
  const fields = {
    ackDeadlineSeconds: optional('ack-deadline'),
    enableMessageOrdering: has('enable-message-ordering'),
    enableExactlyOnceDelivery: has('enable-exactly-once-delivery'),
    retainAckedMessages: has('retain-acked-messages'),
    messageRetentionDuration: duration('message-retention-duration'),
    expirationPolicy:
      has('expiration-period') &&
      (optional('expiration-period') === 'never' ? {} : { ttl: duration('expiration-period') }),
    retryPolicy: (has('min-retry-delay') || has('max-retry-delay')) && {
      minimumBackoff: duration('min-retry-delay'),
      maximumBackoff: duration('max-retry-delay'),
    },
    deadLetterPolicy: (has('dead-letter-topic') || has('max-delivery-attempts')) && {
      deadLetterTopic: fullName(project, 'topics', required('dead-letter-topic')),
      maxDeliveryAttempts: optional('max-delivery-attempts'),
    },
    pushConfig: (has('push-endpoint') || has('push-auth-service-account')) && {
      pushEndpoint: required('push-endpoint'),
      oidcToken: optional('push-auth-service-account') && {
        serviceAccountEmail: required('push-auth-service-account'),
        audience: optional('push-auth-token-audience'),
      },
    },
  };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value));
}

export const topicOf = ({ project, name }: Arguments) => fullName(project, 'topics', name);
export const subscriptionOf = ({ project, name }: Arguments) =>
  fullName(project, 'subscriptions', name);

type Received = { readonly ackId: string; readonly message: { readonly data?: string } };

export function pubsubCommands({ emulator }: Stage): Commands {
  const call = restApi(`${emulator.pubsub.address}/v1`);
  return {
    'pubsub topics create': { run: (args) => call('PUT', topicOf(args), {}) },
    'pubsub topics publish': {
      flags: ['message=', 'attribute=', 'ordering-key='],
      run(args) {
        const message = {
          data: Buffer.from(args.optional('message') ?? '').toString('base64'),
          attributes: Object.assign({}, ...args.repeated('attribute').map(pairsOf)),
          orderingKey: args.optional('ordering-key'),
        };
        return call('POST', `${topicOf(args)}:publish`, { messages: [message] });
      },
    },
    'pubsub subscriptions create': {
      flags: [...settingFlags, 'topic=', 'enable-message-ordering'],
      run(args) {
        const topic = fullName(args.project, 'topics', args.required('topic'));
        return call('PUT', subscriptionOf(args), { topic, ...settingsOf(args) });
      },
    },
    'pubsub subscriptions update': {
      flags: settingFlags,
      run(args) {
        const subscription = settingsOf(args);
        const updateMask = Object.keys(subscription).join();
        return call('PATCH', subscriptionOf(args), { subscription, updateMask });
      },
    },
    'pubsub subscriptions delete': { run: (args) => call('DELETE', subscriptionOf(args)) },
    // Prints only the data of each message, where gcloud prints a table.
    'pubsub subscriptions pull': {
      flags: ['auto-ack', 'limit='],
      async run(args) {
        const name = subscriptionOf(args);
        const pulled = await call('POST', `${name}:pull`, {
          maxMessages: args.optional('limit') ?? 1,
        });
        const received: readonly Received[] = pulled.receivedMessages ?? [];
        if (args.has('auto-ack') && received.length > 0)
          await call('POST', `${name}:acknowledge`, { ackIds: received.map(({ ackId }) => ackId) });
        return received
          .map(({ message }) => `${Buffer.from(message.data ?? '', 'base64')}\n`)
          .join('');
      },
    },
  };
}
