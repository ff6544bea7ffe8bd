import { enableCompileCache, flushCompileCache } from 'node:module';
import { loadInstead } from '../../../tools/simulate/planting/load.ts';
import type { Commands } from './commands.ts';

// The worker program. It plants the run's bug, if any, before it loads the toolkit. Any unhandled
// error ends the process, which fails the run.

export type Request = {
  readonly id: number;
  readonly name: keyof Commands;
  readonly args: unknown[];
};
export type Response = { readonly id: number; readonly result: unknown };

const [worker = '', planted = '[]'] = process.argv.slice(2);
enableCompileCache();
loadInstead(JSON.parse(planted));
const commands = (await import('./commands.ts')).createCommands(worker);
// A killed process would not save the cache for the next worker.
flushCompileCache();

process.on('disconnect', () => process.exit());
process.on('message', async ({ id, name, args }: Request) => {
  const result = await Reflect.apply(commands[name], commands, args);
  process.send?.({ id, result } satisfies Response);
});
