// Closes a connection while its handlers hang, and then has nothing left to do.
import { connect } from '../../src/entry/index.ts';
import { silentLog } from '../../src/testing/doubles.ts';

const ptk = await connect({ projectId: 'shop', emulator: true, log: silentLog });
const pull = { closeTimeoutMs: 1 };
const modes = [{}, { timeoutMs: 600_000 }, { transaction: true }];
for (const [index, options] of modes.entries())
  for (const stream of [undefined, `stream-${index}`]) {
    const name = `orders-${stream ?? index}`;
    const started = Promise.withResolvers<void>();
    await ptk.subscribe(name, () => new Promise(() => started.resolve()), { pull, ...options });
    await ptk.publish(name, { key: 'a', text: 'a', stream });
    await started.promise;
  }
await ptk.close();
console.log('closed');
