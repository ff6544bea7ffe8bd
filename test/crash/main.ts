import { seed } from '../support/runner/seed.ts';
import { crashTest as emulator } from './emulator.ts';
import { suites } from './suites.ts';

// `npm run test:crash -- NAME [FLAGS]`. Without a name, all crash tests run.

process.env.METADATA_SERVER_DETECTION = 'none';
// Turns signals into a normal exit, because only then are the workers killed. They may be frozen.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const tests = { ...suites, emulator };
const [chosen = 'all', ...args] = process.argv.slice(2);
const selected = Object.entries(tests).filter(([name]) => chosen === 'all' || chosen === name);
if (selected.length === 0) {
  console.error(`There is no crash test "${chosen}"; there are: ${Object.keys(tests).join(', ')}.`);
  process.exit(1);
}

for (const [name, run] of selected) {
  // A `--seed` on the command line comes later, so it overrides this default.
  const { figures, controls } = await run(['--seed', String(seed), ...args]);
  console.log(JSON.stringify({ crash: name, figures }));
  if (figures.lost + figures.undocumentedRepeats > 0 || figures.controlsCaught < controls)
    process.exitCode = 1;
}
process.exit();
