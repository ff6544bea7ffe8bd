import type { RuntimeContext } from '../../runtime/context/context.ts';
import { invalid } from '../../shared/core/errors.ts';
import { quotedConsumer } from '../../shared/core/quoted.ts';

type Parts = Pick<RuntimeContext, 'config' | 'store' | 'resolvedSettings'>;

const maxConsumers = 200;
const maxNamed = 10;

/**
 * The consumer that the operator has named; or else the registered ones and those with a stream in
 * the store, sorted.
 * @throws STORE_UNAVAILABLE
 */
export async function findConsumers({
  config,
  store,
  resolvedSettings,
}: Parts): Promise<readonly string[]> {
  if (config.settings.CONSUMER !== '') return [config.settings.CONSUMER];
  const queries = (await store()).inspect.begin();
  const [{ consumers }, stored] = await Promise.all([
    resolvedSettings(),
    queries.cursorConsumers(maxConsumers),
  ]);
  return [...new Set([...consumers, ...stored])].sort();
}

/**
 * The consumer that a command about one stream is meant for: the one named, the only one, or the
 * only one that has received a message of this stream.
 * @throws INVALID_SETTINGS, naming `--consumer`, if there is none or several; STORE_UNAVAILABLE
 */
export async function findConsumer(parts: Parts, stream: string): Promise<string> {
  const all = await findConsumers(parts);
  const fix = 'pass --consumer, or set CONSUMER';
  if (all[0] === undefined)
    throw invalid(`no consumer is registered in the project ${parts.config.projectId}: ${fix}`);
  if (all.length === 1) return all[0];
  const queries = (await parts.store()).inspect.begin();
  const cursors = await queries.progress(all.map((consumer) => ({ consumer, stream })));
  const hasStream = async (consumer: string, index: number) =>
    cursors[index] !== undefined || (await queries.countParked({ consumer, stream }, 1)).count > 0;
  const have = await Promise.all(all.map(hasStream));
  const found = all.filter((_, index) => have[index]);
  if (found[0] !== undefined && found.length === 1) return found[0];
  const candidates = found.length > 0 ? found : all;
  const names = candidates.slice(0, maxNamed).map(quotedConsumer);
  const list = `${names.join(', ')}${candidates.length > maxNamed ? ', …' : ''}`;
  if (found.length > 0) throw invalid(`several consumers have this stream (${list}): ${fix}`);
  throw invalid(
    `no consumer has received this stream (${list}): check its name; if it is right, ${fix}`,
  );
}
