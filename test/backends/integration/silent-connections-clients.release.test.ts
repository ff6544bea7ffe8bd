import { behindNetworks, silentConnectionSuite } from '../support/silent-connection-suite.ts';

await behindNetworks(['redis', 'firestore']);

silentConnectionSuite(['made with redisClientOptions', 'made with firestoreClient']);
