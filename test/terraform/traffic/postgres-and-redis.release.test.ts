import { postgresAndRedisCase } from '../cases.ts';
import { testTraffic } from './suite.ts';

testTraffic(postgresAndRedisCase, { resourcesAbove: 80 });
