import { expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

test('a failed attempt counts and backs off although its parked copy cannot be read', async () => {
  const service = virtualService({ callMs: 2, redeliverMs: 100, hasDeadLetterPolicy: true });
  const worker = service.start();
  const attempts: number[] = [];
  const handle = (_: unknown, { attempt }: { attempt: number }) => {
    attempts.push(attempt);
    if (attempts.length > 1) return;
    worker.afterCall = (what) => {
      if (!what.includes('ptk-parked')) return;
      worker.afterCall = () => {};
      throw Object.assign(new Error('14 UNAVAILABLE'), { code: 14 });
    };
    throw new Error('down');
  };
  await service.settled(worker.ptk.subscribe('orders', handle, { fifo: { startAt: 1 } }));
  const attributes = { 'ptk-stream': 's', 'ptk-seq': '1', 'ptk-epoch': '1', 'ptk-key': '1' };
  await service.deliver('orders', [{ data: Buffer.from('x'), attributes }]);
  await service.advance(900);
  expect(attempts).toEqual([1]);
  await service.advance(5_000);
  expect(attempts).toEqual([1, 2]);
});
