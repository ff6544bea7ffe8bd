import { openRedis } from '../../shared/backends/redis/open.ts';
import { textOf } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Log } from '../../shared/core/ports.ts';

/** Rejects at the first failed connection, where a function would keep trying for a minute. */
export async function checkRedisConnection(settings: Environment, log: Log): Promise<void> {
  const { REDIS_URL: url = '', REDIS_CA_FILE: caFile = '', REDIS_CLUSTER } = settings;
  const failed = Promise.withResolvers<never>();
  const { client, connect } = await openRedis(
    { url, caFile, isCluster: REDIS_CLUSTER === 'on' },
    { ...log, warn: (fields) => failed.reject(Object(fields).reason) },
  );
  try {
    await Promise.race([connect(), failed.promise]);
  } catch (error) {
    throw new Error(
      `Redis at ${new URL(url).host} cannot be used: ${textOf(error)}; check REDIS_URL, or unset it to keep the keys in Firestore`,
    );
  } finally {
    client.destroy();
  }
}
