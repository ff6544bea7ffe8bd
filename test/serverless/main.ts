import { parseArgs } from 'node:util';
import { runServerless } from './run.ts';

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '2000' },
    seed: { type: 'string', default: '1' },
    tick: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
});
const result = await runServerless({
  messages: Number(values.messages),
  seed: Number(values.seed),
  wake: values.tick ? 'tick' : 'tasks',
  endEvery: 100,
  ...(values.verbose && {
    onProgress: (effects: number) => console.error(new Date().toISOString(), `${effects} effects`),
    onLine: (line: string, instance: number) => console.error(instance, line),
  }),
});
console.log(JSON.stringify({ serverless: result }));
const { effects, messages, lost, duplicated, outOfOrder, early, denied } = result;
process.exit(
  effects === messages && lost + duplicated + outOfOrder + early + denied.length === 0 ? 0 : 1,
);
