import { parseArgs } from 'node:util';
import { builtPackage } from '../../test/support/processes/built-versions.ts';
import { previousRelease } from '../simulate/toolkit/git-history.ts';
import { jobs } from './jobs/list.ts';
import { type Costs, openServers } from './jobs/servers.ts';
import { openWorld } from './jobs/world.ts';
import type { Benchmark } from './measure/figures.ts';
import { matching, positive } from './measure/flags.ts';
import { printMarkdown } from './measure/markdown.ts';

const shown = (value: number) =>
  Number.isNaN(value) ? '' : value.toLocaleString('en', { maximumSignificantDigits: 3 });

/**
 * What publishing, backlogs and start-up cost per item. A job runs small and large, which shows a
 * cost that grows faster than the job.
 */
export const benchmark: Benchmark = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      store: { type: 'string', default: 'postgres' },
      only: { type: 'string', multiple: true, default: ['*'] },
      scale: { type: 'string', default: '1' },
      version: { type: 'string', default: 'current' },
    },
  });
  const [store] = matching('store', ['postgres', 'firestore'], [values.store]);
  const [version] = matching('version', ['current', previousRelease], [values.version]);
  const names = matching('job', Object.keys(jobs), values.only);
  const scale = positive('scale', values.scale);
  const folder = builtPackage(version === 'current' ? version : previousRelease);
  await using servers = await openServers(store === 'postgres');
  const rows: { name: string; count: number; costs: Costs }[] = [];
  for (const [job, { sizes, firestoreSizes = sizes, run }] of Object.entries(jobs)) {
    if (!names.includes(job)) continue;
    for (const size of store === 'postgres' ? sizes : firestoreSizes) {
      const count = Math.ceil(size * scale);
      await using world = await openWorld(servers, folder);
      await run(world, count, async (work, step) => {
        const name = step ? `${job}.${step}` : job;
        const costs = await servers.costsOf(work, count);
        console.error(`${name} ${count}: ${Object.values(costs).map(shown).join(' | ')}`);
        rows.push({ name, count, costs });
      });
    }
  }
  printMarkdown(
    ['Job', 'Items', ...Object.keys(rows[0]?.costs ?? {})],
    [...Map.groupBy(rows, ({ name }) => name).values()]
      .flat()
      .map(({ name, count, costs }) => [
        `\`${name}\``,
        count.toLocaleString('en'),
        ...Object.values(costs).map(shown),
      ]),
  );
  return Object.fromEntries(rows.map(({ name, costs }) => [name, Math.round(costs['Time, µs'])]));
};
