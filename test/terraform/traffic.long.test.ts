import { everyFeatureCase } from './cases.ts';
import { testTraffic } from './traffic-test.ts';

testTraffic(everyFeatureCase, { resourcesAbove: 100 });
