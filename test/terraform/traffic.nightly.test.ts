import { redisCase } from './cases.ts';
import { testTraffic } from './traffic-test.ts';

testTraffic(redisCase, { resourcesAbove: 40 });
