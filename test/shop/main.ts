import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { faultNames } from './check.ts';
import { runShop } from './run.ts';

const usage = `npm run test:shop -- [--seed 1] [--orders 5000] [--log FILE] [--control ${faultNames.join('|')}]...`;

function refuse(why: string): never {
  console.error(`${why}\n${usage}`);
  process.exit(2);
}

function flags() {
  const text = { type: 'string' } as const;
  try {
    return parseArgs({
      options: { seed: text, orders: text, control: { ...text, multiple: true }, log: text },
    }).values;
  } catch (error) {
    return refuse((error as Error).message);
  }
}
const values = flags();

function wholeNumber(name: 'seed' | 'orders', byDefault: number, min: number, max: number): number {
  const text = values[name] ?? String(byDefault);
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  return refuse(`--${name} is "${text}"; it must be a whole number from ${min} to ${max}`);
}

const controlNames = [...new Set(values.control)].map(
  (given) => faultNames.find((name) => name === given) ?? refuse(`there is no control "${given}"`),
);
const hasControls = controlNames.length > 0;
const seed = wholeNumber('seed', 1, 0, 2 ** 32 - 1);
// With fewer orders, some incidents would meet no traffic.
const count = hasControls
  ? wholeNumber('orders', 50, 20, 50_000)
  : wholeNumber('orders', 5_000, 150, 50_000);

const logFolder = values.log === undefined ? mkdtempSync(join(tmpdir(), 'shop-log-')) : undefined;
const log = values.log ?? join(logFolder ?? '', 'services.log');
const stamped = (text: string) =>
  `${(performance.now() / 1_000).toFixed(0).padStart(4)} s  ${text}`;
const record = (text: string) => appendFileSync(log, `${stamped(text)}\n`);
function say(text: string): void {
  console.log(stamped(text));
  record(text);
}

// Dozens of processes load the same clients.
process.env.NODE_COMPILE_CACHE ??= join(tmpdir(), `pubsub-toolkit-compiled-${process.getuid?.()}`);
// The exit handlers end the services.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
say(`seed ${seed}; the services log to ${log}`);
const { orders, faults, commands, complaints } = await runShop({
  orders: count,
  seed,
  controlNames,
  say,
  onLine: (instance, line) => record(`${instance} ${line}`),
});

for (const complaint of complaints) say(`FAILED: ${complaint}`);
for (const name of faultNames)
  if (faults[name].length > 0) say(`${name}: ${faults[name].slice(0, 10).join(' ')}`);
const counts = Object.fromEntries(faultNames.map((name) => [name, faults[name].length]));
const isSound = orders === count && [complaints, ...Object.values(faults)].flat().length === 0;
if (logFolder && (isSound || hasControls)) rmSync(logFolder, { recursive: true });
console.log(JSON.stringify({ shop: { orders, ...counts, commands } }));
process.exit(isSound ? 0 : 1);
