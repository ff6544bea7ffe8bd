export {
  checkedFifoSubscription,
  checkedSubscription,
  type SubscriptionCheck,
  subscriptionOf,
} from '../shared/transports/subscription.ts';
