import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onExit } from '../../../tools/scripts/servers/on-exit.ts';

/** A line that `publisher.mjs` prints. */
export type Published = {
  readonly key: string;
  readonly stream: string;
  readonly sequence: number;
  readonly delayMs: number;
  readonly dueMs: number;
  readonly traceId: string;
};

/**
 * Runs `publisher.mjs` with only these variables, so that it cannot reach a real project.
 * @returns the messages, by order and sequence number
 */
export async function publishOrders(
  orders: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<readonly Published[]> {
  const running = promisify(execFile)(
    process.execPath,
    [join(import.meta.dirname, '../publisher.mjs'), ...orders],
    { env: { ...env, METADATA_SERVER_DETECTION: 'none' }, timeout: 120_000 },
  );
  const { stdout } = await running.finally(onExit(() => running.child.kill('SIGKILL')));
  const lines = stdout.trim().split('\n');
  const published = lines.map((line): Published => JSON.parse(line));
  return orders.flatMap((order) => published.filter(({ stream }) => stream === order));
}
