export { type IoredisClient, ioredisClient, ioredisOptions } from '../shared/redis/client.ts';
