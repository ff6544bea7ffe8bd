import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';

export const cli = fileURLToPath(new URL('../../dist/src/cli/main.js', import.meta.url));

type Demo = {
  code: number | null;
  demo: Record<
    | 'published'
    | 'effects'
    | 'duplicatesInjected'
    | 'duplicatesSuppressed'
    | 'lost'
    | 'doubled'
    | 'outOfOrder'
    | 'early'
    | 'seconds',
    number
  >;
};

/** Runs the built demo; resolves to its exit code and the summary on its last line. */
export function runDemo(...args: string[]): Promise<Demo> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [cli, 'demo', ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let printed = '';
    let errors = '';
    child.stdout.on('data', (chunk: Buffer) => {
      printed += chunk.toString();
    });
    child.stderr.on('data', (chunk: Buffer) => {
      errors += chunk.toString();
    });
    child.once('close', (code) => {
      const last = printed.trim().split('\n').at(-1) ?? '';
      if (last.startsWith('{')) resolve({ code, ...JSON.parse(last) });
      else reject(new Error(`the demo ended with ${code}: ${errors.slice(-1_000)}`));
    });
  });
}
