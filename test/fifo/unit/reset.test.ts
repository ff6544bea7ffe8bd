import { describe, expect, test } from 'vitest';
import { ack } from '../../../src/shared/core/delivery.ts';
import {
  context,
  fifoProcesses,
  leaseMs,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';
import { gate } from '../../support/time/manual-system.ts';

const epoch = (value: number) => ({ 'ptk-epoch': String(value) });

describe('reset', () => {
  test('moves to the waiting epoch, and dead-letters parked messages of the old epoch', async () => {
    const { process, commands, deadLetters } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    for (const number of [1, 3]) await worker(numbered(number), context());
    for (const number of [2, 1])
      expect(await worker(numbered(number, epoch(200)), context())).toEqual(ack('parked'));
    const done = await commands({ sweep: worker.sweep }).reset('s', {});
    expect(done).toMatchObject({
      kind: 'done',
      status: { state: 'idle', epoch: 200, last: 2, parked: 0 },
    });
    expect(handle.runs).toEqual([1, 1, 2]);
    expect(deadLetters.kept).toMatchObject([{ reason: 'oldEpoch', message: { messageId: 'm3' } }]);
  });

  test('gives a stream whose cursor was deleted its position again', async () => {
    const { process, commands, cursor } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    await worker(numbered(101), context());
    expect(await commands({ sweep: worker.sweep }).reset('s', { to: 100 })).toMatchObject({
      kind: 'done',
      status: { last: 101 },
    });
    expect([handle.runs, await cursor()]).toMatchObject([[101], { epoch: 100, start: 101 }]);
  });

  test('to a higher sequence number dead-letters the skipped messages, parked or late', async () => {
    const { process, commands, deadLetters, parked } = fifoProcesses('park');
    const handle = recording(new Error('poison'));
    const worker = process({ options: { leaseMs, maxAttempts: 1 } })(handle);
    for (const number of [1, 2, 3])
      expect(await worker(numbered(number), context())).toEqual(ack('parked'));
    expect(await commands({ sweep: worker.sweep }).reset('s', { to: 2 })).toMatchObject({
      kind: 'done',
      status: { last: 3, skipped: 2 },
    });
    expect([handle.runs, parked()]).toEqual([[1, 3], []]);
    expect(deadLetters.kept.map(({ reason, message }) => [reason, message.messageId])).toEqual([
      ['skipped', 'm1'],
      ['skipped', 'm2'],
    ]);
    expect(await worker(numbered(2), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'skipped',
    });
  });

  test('lets the stream continue while skipped messages are still being dead-lettered', async () => {
    const { system, process, commands, deadLetters, cursor, parked } = fifoProcesses('park');
    const handle = recording();
    const hold = gate();
    const slow = {
      publish: (...args: Parameters<typeof deadLetters.publish>) =>
        hold.opened.then(() => deadLetters.publish(...args)),
    };
    const worker = process({ deadLetters: slow })(handle);
    for (const number of [1, 3, 4, 5, 6]) await worker(numbered(number), context());
    await commands().reset('s', { to: 4 });
    const swept = worker.sweep();
    await system.time.advance(0);
    expect([handle.runs, await cursor(), parked()]).toMatchObject([
      [1, 5, 6],
      { last: 6, runId: '' },
      [3, 4],
    ]);
    hold.open();
    expect([await swept, parked()]).toEqual([{ run: 2, removed: 2, gaps: 0, blocked: 0 }, []]);
  });

  test('into a newer epoch dead-letters messages up to the given sequence number', async () => {
    const { process, commands, deadLetters } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    await worker(numbered(1), context());
    for (const number of [1, 2, 3]) await worker(numbered(number, epoch(200)), context());
    expect(await commands({ sweep: worker.sweep }).reset('s', { to: 2 })).toMatchObject({
      kind: 'done',
      status: { last: 3, parked: 0 },
    });
    expect([handle.runs, deadLetters.kept.map(({ reason }) => reason)]).toEqual([
      [1, 3],
      ['beforeStart', 'beforeStart'],
    ]);
  });

  test('without a position is rejected unless a newer epoch is waiting', async () => {
    const { process, commands, cursor } = fifoProcesses('park');
    await process()(recording())(numbered(1), context());
    const reason =
      'no newer epoch of stream s is waiting, and its cursor is at 1; set "to" to choose a new position';
    expect(await commands().reset('s', {})).toEqual({ kind: 'refused', reason });
    expect(await cursor()).toMatchObject({ last: 1 });
  });

  test.each([
    [{}, 'stream s has neither a cursor nor parked messages, so its epoch must be given'],
    [{ to: -1 }, 'to is -1; it must be an integer of at least 0'],
    [{ to: 1.5 }, 'to is 1.5; it must be an integer of at least 0'],
  ])('of %j to an unknown stream is refused', async (position, reason) => {
    expect(await fifoProcesses().commands().reset('s', position)).toEqual({
      kind: 'refused',
      reason,
    });
  });

  test.each([
    ['a few', 5],
    ['more than a cursor lists', 5_000],
  ])('moves back over skipped sequence numbers, %s, and no further', async (_, far) => {
    const { process, commands } = fifoProcesses('park');
    const handle = recording();
    const worker = process()(handle);
    for (const number of [1, 2]) await worker(numbered(number), context());
    await commands().reset('s', { to: far });
    expect(await commands().reset('s', { to: 1 })).toEqual({
      kind: 'refused',
      reason: expect.stringContaining('use replay from 2'),
    });
    expect(await commands().reset('s', { to: 2 })).toMatchObject({ kind: 'done' });
    await worker(numbered(3), context());
    expect(handle.runs).toEqual([1, 2, 3]);
  });

  test('does not move back during a replay', async () => {
    const { process, commands } = fifoProcesses('park');
    const worker = process()(recording());
    for (const number of [1, 2, 3, 4]) await worker(numbered(number), context());
    await commands().replay('s', 3);
    await commands().skip('s', 3);
    for (const to of [0, 2])
      expect(await commands().reset('s', { to })).toMatchObject({ kind: 'refused' });
  });

  test('never goes to an older epoch', async () => {
    const { process, commands } = fifoProcesses('park');
    await process()(recording())(numbered(1), context());
    const reason = 'epoch 99 of stream s is over; the current epoch is 100';
    expect(await commands().reset('s', { epoch: 99 })).toEqual({ kind: 'refused', reason });
  });
});
