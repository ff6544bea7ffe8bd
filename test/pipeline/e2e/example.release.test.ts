import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { machineVariables } from '../../package/fresh-project.ts';
import { root, textOf } from '../../rules/source.ts';

const timeout = 300_000;
const page = textOf('examples/pipeline/README.md');
const commands = [...page.matchAll(/^(npm run example:pipeline.*?) +#/gm)].map(
  ([, command = '']) => command,
);
const script = [process.execPath, 'examples/pipeline/local/run.ts'];

/** Starts a command in a process group of its own, as a terminal does. */
function start([command = '', ...args]: readonly string[], env: object = {}) {
  const child = spawn(command, args, {
    cwd: root,
    detached: true,
    env: { ...machineVariables(), npm_config_update_notifier: 'false', ...env },
  });
  const processes = () =>
    execFileSync('ps', ['-A', '-o', 'pgid=,stat=,args='], { encoding: 'utf8' })
      .split('\n')
      .filter((line) => new RegExp(`^ *${child.pid} +[^Z ]`).test(line));
  onTestFinished(() => {
    if (processes().length > 0) process.kill(-Number(child.pid), 'SIGKILL');
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  return {
    child,
    processes,
    output: () => output.trim(),
    exitCode: once(child, 'close').then(([code]) => code),
  };
}

test.each([
  ['Firestore', commands[0]],
  ['Redis', commands[1]],
])(
  'on %s, the command of the page prints each way, passes its check and leaves no process',
  { timeout },
  async (store, command = '') => {
    const example = start(command.split(' '));
    expect(await example.exitCode, example.output()).toBe(0);
    const output = example.output();
    expect(output).toContain(`dedup on ${store}`);
    expect(output.includes('stored 12 keys in Redis')).toBe(store === 'Redis');
    expect(output.match(/processed \(delta -?\d+\)/g)).toEqual(
      Array(12).fill('processed (delta 1)'),
    );
    expect(output).toMatch(/App Engine +released/);
    expect(output).toContain('dropped a duplicate');
    expect(output).toMatch(/(waited|acked) \(delta -?\d+\)/);
    expect(output).toMatch(/duplicated [1-9]\d* deliveries, and held back [1-9]/);
    expect(page).toContain(`\n${output.split('\n').at(-1)}\n`);
    expect(example.processes()).toEqual([]);
  },
);

test.each(['DEDUP_KEY', 'FIFO_EARLY'])(
  'the command of the page with %s passes its check',
  { timeout },
  async (variable) => {
    const [, command = ''] = new RegExp(`^(${variable}=.*?) +#`, 'm').exec(page) ?? [];
    const example = start(['sh', '-c', command]);
    expect(await example.exitCode, example.output()).toBe(0);
    expect(example.output()).toContain(`Using ${command.split(' ')[0]}.`);
  },
);

test('an interrupt ends every process, even if only the example gets it', { timeout }, async () => {
  const example = start([...script, '--dedup', 'redis']);
  await expect.poll(example.output, { timeout }).toContain('Publishing');
  // The seven processes are the example, Redis, the emulator and four of the toolkit's services.
  expect(example.processes().length).toBeGreaterThanOrEqual(7);
  example.child.kill('SIGINT');
  expect(await example.exitCode).toBe(130);
  await expect.poll(example.processes).toEqual([]);
});

test('without Redis, the example says how to install it or do without it', async () => {
  const example = start([...script, '--dedup', 'redis'], { PATH: '' });
  expect(await example.exitCode).toBe(2);
  expect(example.output()).toMatch(/^--dedup redis needs .*install redis.*omit --dedup redis/s);
});

test.each(['--dedup valkey', '--dedup', '--store redis', 'redis'])(
  'the arguments "%s" are refused with the usage',
  async (args) => {
    const example = start([...script, ...args.split(' ')]);
    expect(await example.exitCode).toBe(2);
    expect(example.output()).toMatch(/^Usage: /);
  },
);
