import { lateClaimSuite } from '../support/late-claim-suite.ts';

lateClaimSuite([
  'a pool',
  'a cluster',
  'a sentinel',
  'ioredis that never gives a command up',
  'a cluster of ioredis',
]);
