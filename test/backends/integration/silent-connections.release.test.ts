import { behindNetworks, silentConnectionSuite } from '../support/silent-connection-suite.ts';

await behindNetworks(['redis', 'cluster']);

silentConnectionSuite([
  'made with redisClientOptions, a pool',
  'made with redisClientOptions, a cluster',
  'made with ioredisOptions',
]);
