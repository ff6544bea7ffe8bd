/** @module-tag redis-server */
import { lateClaimSuite } from './redis-late.ts';

lateClaimSuite(['one connection', 'ioredis']);
