import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { stripVTControlCharacters } from 'node:util';
import type { Stage, Timing } from './timing.ts';

const probe = new URL('probe.ts', import.meta.url).href;
const progressLine = /\(\d+ s\)/;

/** Runs a command as in a terminal whose output is piped, and kills it at the limit. */
export async function runCommand(
  { cli, environment, limitMs, endStatements }: Stage,
  args: readonly string[],
): Promise<Timing & { readonly output: string }> {
  const startMs = performance.now();
  const elapsed = () => (performance.now() - startMs) / 1_000;
  const child = spawn(process.execPath, ['--import', probe, cli, ...args], {
    env: environment,
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    timeout: limitMs,
    killSignal: 'SIGKILL',
  });
  let progressSeconds: number | undefined;
  let errors = '';
  child.stderr?.on('data', (chunk) => {
    errors += chunk;
    if (progressLine.test(errors)) progressSeconds ??= elapsed();
  });
  const [[code], output, cost] = await Promise.all([
    once(child, 'close'),
    text(child.stdout as Readable),
    text(child.stdio[3] as Readable),
  ]);
  const seconds = elapsed();
  if (code === null) {
    await endStatements();
    return { seconds: undefined, progressSeconds, output };
  }
  const [, reason] = /pubsub-toolkit[\w -]*: (.*)/.exec(stripVTControlCharacters(errors)) ?? [];
  const failure = code === 2 ? (reason ?? 'exit code 2') : undefined;
  return { seconds, progressSeconds, failure, output, ...JSON.parse(cost) };
}
