import { expect, test } from 'vitest';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import {
  backOffMs,
  context,
  fifoProcesses,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';

const first = (text: string) => ({
  ...numbered(1, { 'ptk-origin-time': '2026-01-01T00:00:00.000Z' }),
  data: Buffer.from(text),
});

test('a handler that changes its message does not turn a duplicate into a conflict', async () => {
  const handle = fifoProcesses().process()(async ({ data }) => void data.fill(0));
  const reasons = [];
  for (const text of ['20', '20', '50'])
    reasons.push((await handle(first(text), context())).reason);
  expect(reasons).toEqual(['processed', 'old', 'conflict']);
});

test('a parked message is dead-lettered if different data takes its sequence number', async () => {
  const { system, process, store, deadLetters, parked } = fifoProcesses('park');
  const handle = process()(recording(new Error('failed')));
  await handle(first('20'), context());
  const position = { consumer: 'c', stream: 's', epoch: 100, seq: 1 };
  // The failed message was stored at this position, and `park` would not overwrite it.
  await store.unpark(position);
  await store.park(parkedFor(position, first('50'), 'busy', 0, 0));
  await system.time.advance(backOffMs(1));
  await handle(first('20'), context());
  await handle.sweep('s');
  expect(deadLetters.kept).toMatchObject([{ reason: 'conflict' }]);
  expect(parked()).toEqual([]);
});
