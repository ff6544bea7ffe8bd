import { parseArgs } from 'node:util';
import { builtPackage } from '../../test/support/processes/built-versions.ts';
import { previousRelease } from '../simulate/toolkit/git-history.ts';
import type { Benchmark } from './measure/figures.ts';
import { matching, positive, whole } from './measure/flags.ts';
import { printMarkdown } from './measure/markdown.ts';
import { bulkChanges, previews, reading, smallChanges } from './operator/commands.ts';
import { createCrawler } from './operator/console.ts';
import { runCommand } from './operator/run-command.ts';
import { openStage, type Setup } from './operator/stage.ts';
import { meetsGoal, type Stage, type Timing } from './operator/timing.ts';

const parts = ['reading', 'pages', 'previews', 'changes', 'actions', 'bulk'] as const;
const versions = [previousRelease, 'current'] as const;

/** The values that the command lines leave open. */
async function readOperands(stage: Stage): Promise<Readonly<Record<string, string>>> {
  const find = async (line: string, pattern: RegExp) => {
    const { output } = await runCommand({ ...stage, limitMs: 120_000 }, line.split(' '));
    return pattern.exec(output)?.[1] ?? Promise.reject(new Error(`${line} printed: ${output}`));
  };
  return {
    LETTER: await find('dead-letters list --key refused-3 --json', /"id":"(\w{32})"/),
    CAUSE: await find('streams resume --all --dry-run --json', /"id":"(\w{12})"/),
    START: new Date(Date.now() - 600_000).toISOString(),
  };
}

async function measure(
  version: (typeof versions)[number],
  setup: Setup,
  asked: readonly string[],
): Promise<ReadonlyMap<string, Timing>> {
  await using stage = await openStage(builtPackage(version), setup);
  const operands = await readOperands(stage);
  const timings = new Map<string, Timing>();
  const record = (name: string, timing: Timing) => {
    timings.set(name, timing);
    console.error(`${version}: ${name}: ${cellsOf(timing).filter(Boolean).join(' | ')}`);
  };
  const run = async (lines: readonly string[]) => {
    for (const line of lines) {
      // The emulator's Firestore has nothing to migrate.
      if (line === 'migrate' && setup.store === 'firestore') continue;
      const args = line.split(' ').map((word) => operands[word] ?? word);
      const timing = await runCommand(stage, args);
      // A version may have no `--yes` for some commands.
      const isUnknown = timing.failure?.includes('--yes');
      record(line, isUnknown ? await runCommand(stage, args.slice(0, -1)) : timing);
    }
  };
  const crawl = createCrawler(stage, record);
  const work = {
    reading: () => run(reading),
    pages: () => crawl(false),
    previews: () => run(previews),
    changes: () => run(smallChanges),
    actions: () => crawl(true),
    bulk: () => run(bulkChanges),
  };
  for (const part of parts) if (asked.includes(part)) await work[part]();
  return timings;
}

function cellsOf(timing: Timing | undefined): string[] {
  if (!timing) return ['', '', '', ''];
  const { seconds, progressSeconds, failure, statements, cpuSeconds } = timing;
  const answer = seconds?.toFixed(1) ?? 'cut off';
  return [
    failure ? `${answer}, failed: ${failure.slice(0, 60)}` : answer,
    progressSeconds?.toFixed(1) ?? '',
    cpuSeconds?.toFixed(1) ?? '',
    String(statements || ''),
  ];
}

/** The time of every command and console page on a large database, in this and the previous release. */
export const benchmark: Benchmark = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      store: { type: 'string', default: 'postgres' },
      streams: { type: 'string', default: '200000' },
      limit: { type: 'string', default: '6' },
      version: { type: 'string', multiple: true, default: ['*'] },
      only: { type: 'string', multiple: true, default: ['*'] },
    },
  });
  const setup = {
    store: matching('store', ['postgres', 'firestore'], [values.store])[0] ?? '',
    streams: whole('streams', values.streams, 200),
    limitMs: positive('limit', values.limit) * 1_000,
  };
  const asked = matching('part', parts, values.only);
  const chosen = matching('version', versions, values.version);
  const results = new Map<string, ReadonlyMap<string, Timing>>();
  for (const version of versions.filter((one) => chosen.includes(one)))
    results.set(version, await measure(version, setup, asked));
  const latestFirst = [...results.values()].reverse();
  printMarkdown(
    [
      'Command or page',
      ...results
        .keys()
        .flatMap((version) => [`${version}: answer, s`, 'Progress, s', 'CPU, s', 'Statements']),
    ],
    [...new Set(latestFirst.flatMap((timings) => [...timings.keys()]))].map((name) => [
      `\`${name}\``,
      ...results.values().flatMap((timings) => cellsOf(timings.get(name))),
    ]),
  );
  return Object.fromEntries(
    [...results].map(([version, timings]) => [
      `${version} misses`,
      [...timings.values()].filter((timing) => !meetsGoal(timing)).length,
    ]),
  );
};
