import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { protections } from './protections.ts';
import type { Done, Job } from './worker.ts';

const usage = `npm run simulate -- [--seeds N] [--minutes M] [--seed S] [--without PROTECTION]

Runs the toolkit's own code in virtual time through disasters, and checks what it promises (docs/guarantees.md).

  --seeds N             so many runs, from seed 1 on; 1000 by default. Then each protection is taken out, and must be missed
  --minutes M           runs that nobody has made before, for so long
  --seed S              one run, told as a story; one that breaks a promise is shortened first
  --threads N           how many runs at a time; as many as there are cores by default
  --without PROTECTION  without a line that keeps a promise, until a run misses it; an unknown one lists them all`;

/** Of a protection that is missed, the first run that shows it comes within so many. */
const mostSeeds = 2_000;
const seedsAtOnce = 500;

const run = (job: Job): Promise<Done> =>
  new Promise((resolve, reject) => {
    const worker = new Worker(new URL('./worker.ts', import.meta.url), {
      workerData: job,
      // What a run leaves is garbage at once.
      resourceLimits: { maxYoungGenerationSizeMb: 64 },
    });
    worker.once('message', resolve);
    worker.once('error', reject);
  });

async function all(jobs: Iterator<Job>, threads: number, onDone: (done: Done, job: Job) => void): Promise<void> {
  const one = async () => {
    for (let next = jobs.next(); !next.done; next = jobs.next()) onDone(await run(next.value), next.value);
  };
  await Promise.all(Array.from({ length: threads }, one));
}

function whole(name: string, text: string): number {
  const number = Number(text);
  if (Number.isSafeInteger(number) && number >= 1) return number;
  throw new Error(`--${name} is ${text}; it must be a whole number from 1`);
}

async function main(): Promise<number> {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: { seeds: text, minutes: text, seed: text, without: text, threads: text, help: { type: 'boolean' } },
  });
  if (values.help) {
    console.log(usage);
    return 0;
  }
  const without = protections.find(({ name }) => name === values.without);
  if (values.without !== undefined && !without) {
    console.error(`there is no protection "${values.without}"; there are:\n${protections.map(({ name }) => `  ${name}`).join('\n')}`);
    return 2;
  }
  const taken = without ? { without } : {};
  if (values.seed !== undefined) return tell({ ...taken, from: whole('seed', values.seed), count: 1, tells: true });
  if (without) {
    const { broken } = await run({ ...taken, from: 1, count: whole('seeds', values.seeds ?? String(mostSeeds)) });
    return broken[0] ? tell({ ...taken, from: broken[0].seed, count: 1, tells: true }) : 0;
  }
  const threads = whole('threads', values.threads ?? String(availableParallelism()));
  return proof(
    whole('seeds', values.seeds ?? '1000'),
    threads,
    values.minutes === undefined ? undefined : whole('minutes', values.minutes),
  );
}

async function tell(job: Job): Promise<number> {
  const { story, broken } = await run(job);
  for (const line of story) console.log(line);
  for (const { row, what } of broken) console.log(`seed ${job.from} breaks “${row}”: ${what}`);
  return broken.length > 0 ? 1 : 0;
}

async function proof(seeds: number, threads: number, minutes: number | undefined): Promise<number> {
  const sum = { seeds: 0, messages: 0, kills: 0, faults: 0, promises: 0, broken: 0, planted: 0, found: 0 };
  const tests = new Map<string, number>();
  const untilMs = performance.now() + (minutes ?? 0) * 60_000;
  function* jobs(): Generator<Job> {
    // By the clock, so that no two such runs are the same.
    const first = minutes === undefined ? 1 : Date.now();
    const isLeft = (from: number) => (minutes === undefined ? from < first + seeds : performance.now() < untilMs);
    for (let from = first; isLeft(from); from += seedsAtOnce)
      yield { from, count: minutes === undefined ? Math.min(seedsAtOnce, first + seeds - from) : seedsAtOnce };
    if (minutes === undefined) for (const without of protections) yield { from: 1, count: mostSeeds, without };
  }
  let firstBroken: number | undefined;
  await all(jobs(), threads, (done, { without }) => {
    if (without) {
      sum.planted += 1;
      if (done.broken.length > 0) sum.found += 1;
      else console.log(`not missed in ${mostSeeds} runs: ${without.name}`);
      return;
    }
    for (const name of ['seeds', 'messages', 'kills', 'faults'] as const) sum[name] += done[name];
    for (const [row, count] of Object.entries(done.tests)) tests.set(row, (tests.get(row) ?? 0) + count);
    for (const { seed, row, what } of done.broken) {
      sum.broken += 1;
      firstBroken ??= seed;
      console.log(`seed ${seed} breaks “${row}”: ${what}`);
    }
  });
  if (firstBroken !== undefined) console.log(`npm run simulate -- --seed ${firstBroken} tells why`);
  console.log('put to the test  promise');
  for (const [row, count] of tests) console.log(`${String(count).padStart(15)}  ${row}`);
  sum.promises = [...tests.values()].reduce((all, count) => all + count, 0);
  console.log(JSON.stringify({ simulate: sum }));
  return sum.broken > 0 || sum.found < sum.planted ? 1 : 0;
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 2;
}
