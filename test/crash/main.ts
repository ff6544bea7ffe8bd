import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { seed } from '../support/seed.ts';
import type { CrashTest } from './figures.ts';

/**
 * `npm run test:crash -- NAME [--seed N] [--kills N]`: one file here a test with kills, its parts
 * in the folder of its name. Without a name: all.
 */
const [name = '', ...args] = process.argv.slice(2);
const names = readdirSync(import.meta.dirname, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map((folder) => folder.name);

if (name === '' || name === 'all') {
  // Each in a process of its own, and one at a time, so that their output does not mix.
  const fails = (one: string) =>
    spawnSync(process.execPath, [import.meta.filename, one, ...args], { stdio: 'inherit' })
      .status !== 0;
  const failed = names.filter(fails);
  if (failed.length > 0) console.error(`These crash tests failed: ${failed.join(', ')}.`);
  process.exit(failed.length > 0 ? 1 : 0);
} else if (names.includes(name)) {
  try {
    const { crashTest }: { crashTest: CrashTest } = await import(`./${name}.ts`);
    // A `--seed` on the command line comes later, so it overrides this default.
    const { figures, controls } = await crashTest(['--seed', String(seed), ...args]);
    console.log(JSON.stringify({ crash: name, figures }));
    process.exit(
      figures.lost === 0 && figures.undocumentedRepeats === 0 && figures.controlsCaught === controls
        ? 0
        : 1,
    );
  } catch (error) {
    console.error(`crash ${name}: ${error instanceof Error ? error.message : String(error)}`);
    process.exit(1);
  }
} else {
  console.error(`There is no crash test "${name}"; there are: ${names.join(', ')}.`);
  process.exit(1);
}
