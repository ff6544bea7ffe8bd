import { projectId } from '../../toolkit/settings.ts';

export const serviceNames = ['sales', 'shipping'] as const;
export type ServiceName = (typeof serviceNames)[number];

/** The only service that may publish to each topic. */
export const publishers = {
  orders: 'sales',
  refunds: 'sales',
  parcels: 'shipping',
} as const satisfies Record<string, ServiceName>;
export type TopicName = keyof typeof publishers;

export const topicPath = (name: string): string => `projects/${projectId}/topics/${name}`;
export const subscriptionPath = (name: string): string =>
  `projects/${projectId}/subscriptions/${name}`;
export const queueOf = (service: ServiceName): string =>
  `projects/${projectId}/locations/europe-west1/queues/${service}`;
