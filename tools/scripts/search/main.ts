import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { startVitest } from 'vitest/node';
import { findGoogleEmulators } from '../servers/google-emulators.ts';
import { SearchReporter } from './reporter.ts';
import { SearchSequencer } from './sequencer.ts';

const usage = `npm run test:search -- [--minutes N] [FILTER...]

Runs the search tier with fresh seeds, and prints the command that repeats each failure.

  --minutes N   how long to search; 10 by default
  FILTER        only the test files whose path contains this text`;

const maxMinutes = 7 * 24 * 60;

function minutesOf(text: string): number {
  const minutes = Number(text);
  if (minutes > 0 && minutes <= maxMinutes) return minutes;
  throw new Error(
    `--minutes is ${JSON.stringify(text)}; it must be a number above 0 and at most ${maxMinutes}`,
  );
}

/** The tests of an absent emulator are not registered, so they do not count as skipped. */
function printMissingEmulators(): void {
  const reasons = Object.values(findGoogleEmulators()).flatMap((found) =>
    'missing' in found ? [found.missing] : [],
  );
  if (reasons.length === 0) return;
  console.log(
    `Google's emulators are missing (${[...new Set(reasons)].join(', ')}), so tests on them did not run. ` +
      'To get them, install Java and the Google Cloud CLI, and run: gcloud components install pubsub-emulator cloud-firestore-emulator',
  );
}

async function main(): Promise<number> {
  const { values, positionals: filters } = parseArgs({
    allowPositionals: true,
    options: { minutes: { type: 'string', default: '10' }, help: { type: 'boolean' } },
  });
  if (values.help) {
    console.log(usage);
    return 0;
  }
  const deadline = AbortSignal.timeout(Math.ceil(minutesOf(values.minutes) * 60_000));
  if (process.env.TEST_SEED)
    throw new Error(
      'a search draws its own seeds; unset TEST_SEED, or repeat a run with npx vitest run --mode search FILE',
    );
  const reporter = new SearchReporter(deadline);
  try {
    do {
      process.env.TEST_SEED = String(randomInt(2 ** 32));
      const passedBefore = reporter.totals.passed;
      await startVitest(
        filters,
        { mode: 'search', watch: false, reporters: [reporter] },
        { test: { sequence: { sequencer: SearchSequencer } } },
      );
      if (reporter.totals.passed === passedBefore) break;
    } while (!deadline.aborted);
  } finally {
    printMissingEmulators();
    reporter.printSummary();
  }
  return reporter.totals.failed > 0 || reporter.totals.passed === 0 ? 1 : 0;
}

try {
  process.exit(await main());
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exit(2);
}
