import { lateClaimSuite } from './redis-late.ts';

lateClaimSuite(['one connection', 'ioredis']);
