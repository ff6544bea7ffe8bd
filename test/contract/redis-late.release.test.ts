import { lateClaimSuite } from './redis-late.ts';

lateClaimSuite([
  'a pool',
  'a cluster',
  'a sentinel',
  'ioredis that never gives a command up',
  'a cluster of ioredis',
]);
