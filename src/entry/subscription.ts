export {
  checkedFifoSubscription,
  checkedSubscription,
  type SubscriptionCheck,
  subscriptionOf,
} from '../low-level/subscription.ts';
