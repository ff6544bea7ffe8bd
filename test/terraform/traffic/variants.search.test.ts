import { postgresCase, redisCase, releaseFunctionCase } from '../cases.ts';
import { testTraffic } from './suite.ts';

testTraffic(redisCase, { resourcesAbove: 40 });
testTraffic(releaseFunctionCase, { resourcesAbove: 100 });
testTraffic(postgresCase, { resourcesAbove: 80 });
