// A program that closes the toolkit while its handlers hang, and should then exit. If the program
// gets an argument, the handlers return or throw after the close.
import { connect } from '../../../../src/entry/index.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';

const ptk = await connect({ projectId: 'shop', emulator: true, log: silentLog });
const result = Promise.withResolvers<void>();
const pull = { closeTimeoutMs: 1 };
// The toolkit retries a failed write for the length of one lease. This lease is longer than the
// test waits for the process to exit.
const dedup = { leaseMs: 600_000 };
const modes = [{}, { timeoutMs: 600_000 }, { transaction: true }];
for (const [index, options] of modes.entries())
  for (const stream of [undefined, `stream-${index}`]) {
    const name = `orders-${stream ?? index}`;
    const started = Promise.withResolvers<void>();
    const handle = () => {
      started.resolve();
      return result.promise;
    };
    await ptk.subscribe(name, handle, { pull, dedup, ...options });
    await ptk.publish(name, { key: 'a', text: 'a', stream });
    await started.promise;
  }
await ptk.close();
console.log('closed');
if (process.argv[2] === 'return') result.resolve();
if (process.argv[2] === 'throw') result.reject(new Error('too late'));
