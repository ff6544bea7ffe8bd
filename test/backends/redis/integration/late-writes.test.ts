/** @module-tag redis-server */
import { lateClaimSuite } from '../support/late-claim-suite.ts';

lateClaimSuite(['one connection', 'ioredis']);
