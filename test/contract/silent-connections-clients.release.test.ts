import { behindNetworks, silentConnectionSuite } from './silent-connections.ts';

await behindNetworks(['redis', 'firestore']);

silentConnectionSuite(['made with redisClientOptions', 'made with firestoreClient']);
