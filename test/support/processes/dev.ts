import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { startNode } from './node-process.ts';

const main = fileURLToPath(new URL('../../../dist/src/cli/main.js', import.meta.url));

/** Runs the built `dev` command on free ports until the test ends. */
export async function startDev(flags: readonly string[], variables: Record<string, string> = {}) {
  const lines: string[] = [];
  const args = [main, 'dev', '--pubsub-port=0', '--firestore-port=0', '--tasks-port=0', ...flags];
  const { child, ended } = startNode(
    { args, env: { METADATA_SERVER_DETECTION: 'none', ...variables } },
    (line) => lines.push(line),
  );
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
  });
  const output = () => lines.join('\n');
  await expect.poll(output).toContain('# ready');
  const exported = [...output().matchAll(/^export (\w+)='?(.*?)'?$/gm)];
  const env: Record<string, string> = Object.fromEntries(exported.map((match) => match.slice(1)));
  return {
    env,
    output,
    stop(signal: NodeJS.Signals) {
      child.kill(signal);
      return ended;
    },
    async publish(topic: string, data: string, attributes: Readonly<Record<string, string>>) {
      const response = await fetch(
        `http://${env.PUBSUB_EMULATOR_HOST}/v1/projects/local/topics/${topic}:publish`,
        {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ messages: [{ data: btoa(data), attributes }] }),
        },
      );
      expect(response.status, await response.text()).toBe(200);
    },
  };
}
