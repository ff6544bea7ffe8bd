import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { exceptions } from './checks/exceptions.ts';
import { protections } from './planting/protections.ts';
import {
  findPlantedBugs,
  mostSeeds,
  recordSeeds,
  removalOf,
  searchFor,
} from './runner/planted-bugs.ts';
import {
  isInOwnRange,
  mixedReleases,
  runsOf,
  type ScenarioName,
  scenarioNames,
  seedsOf,
} from './runner/scenario-seeds.ts';
import { run, runAll } from './runner/thread.ts';
import type { Broken, Job, Tested } from './runner/worker.ts';

const usage = `npm run simulate -- [--seeds N] [--from S] [--minutes M] [--seed S] [--mixed] [--without PROTECTION]

Runs the toolkit's own code in virtual time with injected faults, and checks its guarantees (docs/internals/verification.md).

  --seeds N             the number of seeds; 1000 by default. Every fourth adds a run of the services scenario,
                        every eighth one of outage and one of recovery, every 16th one of isolation and one of cancellation,
                        and every 32nd one of upgrade and one of status. Then each protection is removed, which must make a run fail
  --from S              the first seed; 1 by default
  --scenario NAME       only the runs and protections of one scenario: ${scenarioNames.join(', ')}
  --minutes M           run fresh seeds for M minutes
  --seed S              print one run as a timeline; a failing run is minimized first
  --mixed               run version ${mixedReleases[0]} beside the current code in every run, and remove no protections.
                        By default, every fifth seed is repeated in this way
  --record              save the failing seed for each protection in tools/simulate/seeds.json, to be tried first next time
  --threads N           how many runs at a time; as many as there are cores by default
  --without PROTECTION  remove one protection and search for a failing run; an unknown name lists them all`;

/** Seeds run in large batches, because a new thread is slow until V8 has compiled its code. */
const seedsAtOnce = 2_500;
/** Shares no factor with the periods by which a seed selects its scenario and setup. */
const mixedEvery = 5;

function whole(name: string, text: string): number {
  const number = Number(text);
  if (Number.isSafeInteger(number) && number >= 1) return number;
  throw new Error(`--${name} is ${text}; it must be a whole number from 1`);
}

async function main(): Promise<number> {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: {
      seeds: text,
      from: text,
      minutes: text,
      seed: text,
      without: text,
      threads: text,
      scenario: text,
      mixed: { type: 'boolean' },
      record: { type: 'boolean' },
      help: { type: 'boolean' },
    },
  });
  if (values.help) {
    console.log(usage);
    return 0;
  }
  const without = protections.find(({ name }) => name === values.without);
  if (values.without !== undefined && !without) {
    console.error(
      `there is no protection "${values.without}"; there are:\n${protections.map(({ name }) => `  ${name}`).join('\n')}`,
    );
    return 2;
  }
  const scenario = scenarioNames.find((name) => name === values.scenario);
  if (values.scenario !== undefined && !scenario)
    throw new Error(
      `--scenario is ${values.scenario}; it must be one of ${scenarioNames.join(', ')}`,
    );
  const isMixed = values.mixed === true;
  if (isMixed && (without || values.record))
    throw new Error('--mixed removes no protections; omit --without and --record');
  const taken = without ? { without: removalOf(without) } : {};
  if (values.seed !== undefined)
    return tell({ ...taken, seeds: [whole('seed', values.seed)], tells: true, isMixed });
  if (without) {
    const { broken } = await run(
      searchFor(without, whole('seeds', values.seeds ?? String(mostSeeds))),
    );
    if (!broken[0]) console.log(`no run missed it: ${without.name}`);
    return broken[0] ? tell({ ...taken, seeds: [broken[0].seed], tells: true }) : 0;
  }
  const threads = whole('threads', values.threads ?? String(availableParallelism()));
  return proof({
    seeds: whole('seeds', values.seeds ?? '1000'),
    firstSeed: whole('from', values.from ?? '1'),
    minutes: values.minutes === undefined ? undefined : whole('minutes', values.minutes),
    records: values.record === true,
    threads,
    scenario,
    isMixed,
  });
}

async function tell(job: Job): Promise<number> {
  const { story, broken } = await run(job);
  for (const line of story) console.log(line);
  for (const { seed, row, what } of broken) console.log(`seed ${seed} breaks “${row}”: ${what}`);
  return broken.length > 0 ? 1 : 0;
}

type Proof = {
  readonly seeds: number;
  readonly firstSeed: number;
  readonly threads: number;
  readonly minutes: number | undefined;
  readonly scenario: ScenarioName | undefined;
  readonly records: boolean;
  readonly isMixed: boolean;
};

function add(sums: Map<string, Tested>, counts: Readonly<Record<string, Tested>>): void {
  for (const [name, more] of Object.entries(counts)) {
    const { runs = 0, times = 0 } = sums.get(name) ?? {};
    sums.set(name, { runs: runs + more.runs, times: times + more.times });
  }
}

function print(heading: string, sums: ReadonlyMap<string, Tested>): void {
  if (sums.size > 0) console.log(heading);
  for (const [name, { runs, times }] of sums)
    console.log(`${String(runs).padStart(8)}  ${String(times).padStart(15)}  ${name}`);
}

async function proof({
  seeds,
  firstSeed,
  threads,
  minutes,
  scenario,
  records,
  isMixed,
}: Proof): Promise<number> {
  const sum = {
    seeds: 0,
    services: 0,
    outage: 0,
    mixed: 0,
    messages: 0,
    kills: 0,
    faults: 0,
    promises: 0,
    broken: 0,
    planted: 0,
    found: 0,
  };
  const tests = new Map<string, Tested>();
  const situations = new Map<string, Tested>();
  const applied = new Map(Object.keys(exceptions).map((name) => [name, { runs: 0, times: 0 }]));
  const untilMs = performance.now() + (minutes ?? 0) * 60_000;
  function* jobs(): Generator<Job> {
    // A timed search starts at a seed taken from the clock, so that each search tries new seeds.
    const first = minutes === undefined ? firstSeed : Date.now();
    const isLeft = (from: number) =>
      minutes === undefined ? from < first + seeds : performance.now() < untilMs;
    for (let from = first; isLeft(from); from += seedsAtOnce) {
      const chunk = seedsOf(
        scenario,
        runsOf(
          from,
          minutes === undefined ? Math.min(seedsAtOnce, first + seeds - from) : seedsAtOnce,
        ),
      );
      if (!isMixed) yield { seeds: chunk };
      const mixed = chunk.filter((seed) => isMixed || seed % mixedEvery === 0);
      yield { seeds: mixed, isMixed: true };
    }
  }
  const failingRuns = new Set<string>();
  const report = (broken: readonly Broken[], wasMixed = false): void => {
    for (const { seed, row, what } of broken) {
      sum.broken += 1;
      const label = `${seed}${wasMixed ? ' --mixed' : ''}`;
      failingRuns.add(label);
      console.log(`seed ${label} breaks “${row}”: ${what}`);
    }
  };
  await runAll(jobs(), threads, (done, job) => {
    if (job.isMixed) sum.mixed += done.seeds;
    // The statistics count each seed once.
    if (isMixed || !job.isMixed) {
      for (const name of ['seeds', 'messages', 'kills', 'faults'] as const) sum[name] += done[name];
      for (const name of ['services', 'outage'] as const)
        sum[name] += seedsOf(name, [...job.seeds]).length;
      const added = job.seeds.filter(isInOwnRange).length;
      // `seeds` is the number that was asked for, without the runs that `runsOf` adds.
      if (added < job.seeds.length) sum.seeds -= added;
      add(tests, done.tests);
      add(situations, done.situations);
    }
    add(applied, done.exceptions);
    report(done.broken, job.isMixed);
  });
  if (minutes === undefined && !isMixed) {
    const planted = protections.filter(
      (one) => scenario === undefined || (one.scenario ?? 'basic') === scenario,
    );
    const { failingSeeds, brokenWithoutBug } = await findPlantedBugs(planted, threads, records);
    report(brokenWithoutBug);
    sum.planted = planted.length;
    sum.found = failingSeeds.size;
    for (const { name } of planted)
      if (!failingSeeds.has(name)) console.log(`not missed in ${mostSeeds} runs: ${name}`);
    if (records && sum.broken === 0) recordSeeds(failingSeeds);
  }
  for (const label of failingRuns) console.log(`npm run simulate -- --seed ${label} tells why`);
  print('    runs            times  situation', situations);
  print('    runs  put to the test  promise', tests);
  print('    runs          excused  exception', applied);
  sum.promises = [...tests.values()].reduce((all, { times }) => all + times, 0);
  console.log(JSON.stringify({ simulate: sum }));
  return sum.broken > 0 || sum.found < sum.planted ? 1 : 0;
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 2;
}
