import { main } from '../src/cli/program.ts';
import { runDemo } from './demo.ts';

// `pubsub-toolkit demo` forks this file. If that parent is killed, exit too, so that the exit hook
// stops the demo's processes.
process.on('disconnect', () => process.exit(143));
if (process.connected === false) process.exit(143);

await main(process.argv.slice(2), { demo: runDemo });
