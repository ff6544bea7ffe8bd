export { keepalive } from '../shared/google/grpc.ts';
export { pubsubPublisher } from '../shared/google/pubsub.ts';
