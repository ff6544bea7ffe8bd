import { everyFeatureCase } from '../cases.ts';
import { testTraffic } from './suite.ts';

testTraffic(everyFeatureCase, { resourcesAbove: 100 });
