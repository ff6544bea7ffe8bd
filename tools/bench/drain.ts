import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { slowLink } from './connect/slow-link.ts';
import { chartOf } from './drain/chart.ts';
import { type Part, parts } from './drain/parts.ts';
import { type Result, runRound } from './drain/round.ts';
import { servers } from './drain/servers.ts';
import { figuresOf, type Measured, type MeasuredPart, tablesOf } from './drain/table.ts';
import { type Addresses, startOurs } from './emulator/servers.ts';
import type { Benchmark } from './measure/figures.ts';
import { matching, whole } from './measure/flags.ts';
import { printMarkdown } from './measure/markdown.ts';

// Every round starts a process that loads the same modules.
process.env.NODE_COMPILE_CACHE ??= join(tmpdir(), `pubsub-toolkit-compiled-${process.getuid?.()}`);

/** A part of the benchmark, with the command-line flags applied. */
type Plan = Required<Part> & {
  readonly part: string;
  readonly warmUp: number;
  readonly streams: number;
  readonly repeats: number;
  readonly profile: boolean;
};

const shortStream = 6;
/** With fewer messages, the figures would include the work of V8's compiler. */
const warmUpPerWorker = 20_000;

function plansOf(args: readonly string[]): { plans: Plan[]; chart: string | undefined } {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', multiple: true, default: ['*'] },
      side: { type: 'string', multiple: true, default: ['*'] },
      repeats: { type: 'string', default: '1' },
      messages: { type: 'string' },
      'warm-up': { type: 'string' },
      streams: { type: 'string' },
      'latency-ms': { type: 'string' },
      chart: { type: 'string' },
      profile: { type: 'boolean', default: false },
    },
  });
  const given = (flag: 'messages' | 'warm-up' | 'streams' | 'latency-ms', least: number) =>
    values[flag] === undefined ? undefined : whole(flag, values[flag], least);
  const partNames = matching('part', Object.keys(parts), values.only);
  const chosen = Object.entries(parts).filter(([name]) => partNames.includes(name));
  const allSides = new Set(chosen.flatMap(([, { rows }]) => rows.map(({ name }) => name)));
  const sides = matching('side', [...allSides], values.side);
  const plans = chosen.map(([name, part]) => {
    const { workers = 1, messagesPerStream = shortStream } = part;
    const warmUp = workers * (given('warm-up', 1) ?? warmUpPerWorker);
    const messages = warmUp + (given('messages', 1) ?? part.messages);
    return {
      ...part,
      part: name,
      rows: part.rows.filter((row) => sides.includes(row.name)),
      messages,
      messagesPerStream,
      streams: given('streams', 1) ?? Math.ceil(messages / messagesPerStream),
      latencyMs: given('latency-ms', 0) ?? part.latencyMs ?? 0,
      workers,
      warmUp,
      repeats: whole('repeats', values.repeats, 1),
      profile: values.profile,
    };
  });
  return { plans: plans.filter(({ rows }) => rows.length > 0), chart: values.chart };
}

const environmentOf = async ({ pubsub, firestore }: Addresses, latencyMs: number) => ({
  PUBSUB_EMULATOR_HOST: await slowLink(pubsub, latencyMs),
  FIRESTORE_EMULATOR_HOST: await slowLink(firestore, latencyMs),
});

let rounds = 0;

/** Runs the sides in turn. Only workers see the added latency. */
async function measure(plan: Plan, emulator: Addresses): Promise<Measured[]> {
  const { part, messages, streams, latencyMs, repeats } = plan;
  const env = await environmentOf(emulator, latencyMs);
  const server = await servers[plan.server](latencyMs);
  const rows = plan.rows.map((row) => ({ ...row, results: [] as Result[] }));
  try {
    for (let repeat = 1; repeat <= repeats; repeat++)
      // Alternating the order spreads a change in the machine's speed over all sides.
      for (const row of repeat % 2 === 1 ? rows : rows.toReversed()) {
        // Names are stored in records, so all have the same length.
        const backlog = { name: `r${String(++rounds).padStart(3, '0')}`, messages, streams };
        process.stderr.write(`${part} ${row.name} ${repeat}/${repeats}: `);
        const result = await runRound({ ...plan, row, backlog, server, env });
        console.error(`${result.perSecond.toFixed(0)} messages/s`);
        row.results.push(result);
      }
    return rows;
  } finally {
    await server.stop?.();
  }
}

const columnOf = ({ latencyMs, workers, messagesPerStream }: Plan) =>
  (workers > 1 ? `${workers} workers` : '1 worker') +
  (messagesPerStream > shortStream ? `, streams of ${messagesPerStream}` : '') +
  (latencyMs > 0 ? `, ${latencyMs} ms of latency` : '');

/**
 * How fast warm workers handle a backlog, compared with minimal consumers and other job queues. The
 * tables go to standard output, and the progress to standard error.
 */
export const benchmark: Benchmark = async (args) => {
  const { plans, chart } = plansOf(args);
  const emulator = await startOurs(['--max-old-space-size=4000']);
  Object.assign(process.env, await environmentOf(emulator.addresses, 0));
  const measured: MeasuredPart[] = [];
  try {
    for (const plan of plans)
      measured.push({
        ...plan,
        column: columnOf(plan),
        sides: await measure(plan, emulator.addresses),
      });
    for (const { header, rows } of tablesOf(measured)) printMarkdown(header, rows);
    if (chart && measured[0]) writeFileSync(chart, chartOf(measured[0]));
    return figuresOf(measured);
  } finally {
    await emulator.stop();
  }
};
