import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tryParseJson } from '../../shared/core/json.ts';
import { nameRoutes, type Route, type RouteFlag } from '../../stack/decide-names.ts';

/** Names the routes, reusing the names saved in the data folder, and saves the result there. */
export function continueRoutes(flags: readonly RouteFlag[], dataDir: string | undefined): Route[] {
  if (dataDir === undefined) return nameRoutes(flags, []);
  const file = join(dataDir, 'routes.json');
  const earlier = existsSync(file) ? tryParseJson(readFileSync(file, 'utf8')) : [];
  if (!Array.isArray(earlier) || !earlier.every(isRoute))
    throw new Error(`${file} is not a list of routes; restore it, or pass another --data-dir`);
  const routes = nameRoutes(flags, earlier);
  // Only the owner may read the file, because a URL may hold a secret.
  writeFileSync(`${file}.new`, JSON.stringify(routes, null, 2), { mode: 0o600, flush: true });
  renameSync(`${file}.new`, file);
  return routes;
}

/**
 * The prefix of the keys in Redis. It lasts as long as the emulator's data, because Redis outlives
 * that data, and its keys would make the messages of a new run duplicates.
 */
export function continueKeyPrefix(dataDir: string | undefined): string {
  const fresh = `dev-${randomBytes(4).toString('hex')}-`;
  if (dataDir === undefined) return fresh;
  const file = join(dataDir, 'redis-prefix');
  const saved = existsSync(file) && readFileSync(file, 'utf8');
  if (!saved) writeFileSync(file, fresh, { flush: true });
  return saved || fresh;
}

function isRoute(value: unknown): value is Route {
  const { name, topic, url } = Object(value);
  return typeof name === 'string' && typeof topic === 'string' && URL.canParse(url);
}
