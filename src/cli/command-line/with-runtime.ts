import type { Config } from '../../runtime/config.ts';
import { lineLog } from '../../runtime/log.ts';
import { type OpenRuntime, openRuntime } from '../../runtime/open.ts';

/** Runs a command on a runtime, and closes the runtime. Warnings go to standard error, beside the command's own output. */
export async function withRuntime<T>(config: Config, run: (runtime: OpenRuntime) => Promise<T>): Promise<T> {
  const runtime = openRuntime(config, { log: lineLog((line) => process.stderr.write(line), 'warn', config.projectId) });
  try {
    return await run(runtime);
  } finally {
    await runtime.close();
  }
}
