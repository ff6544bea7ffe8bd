import { expect, onTestFinished, vi } from 'vitest';
import { deadLetter } from '../../../src/entry/index.ts';
import { failingObservers, failures } from '../../support/fakes/failing-observers.ts';
import { batchesOf, deadAfter, fail, namesIn, type Row, second, unrelated } from '../row.ts';

export const observerRows: readonly Row[] = [
  {
    title: 'a logger and a meter that throw or reject change no success, retry or dead letter',
    async run({ start, publish, advance, expectResult, newWorker, runsOf, calls, cell }) {
      const reported = vi.spyOn(console, 'error').mockImplementation(() => {});
      onTestFinished(() => reported.mockRestore());
      let count = 0;
      const observers = failingObservers(() => failures[count++ % 3 ? 'throws' : 'rejects']());
      await start(
        ({ names: [name] }) => {
          if (name === 'b' && runsOf('b').length === 1) return fail();
          return name === 'c' ? deadLetter('refused', 'no') : undefined;
        },
        { ...deadAfter(3), ...batchesOf(1, cell) },
        await newWorker(observers),
      );
      await publish(...unrelated('a', 'b', 'c'));
      await advance(25 * second);
      await expectResult(['a', 'b'], { c: 'refused' });
      expect(namesIn(calls).sort()).toEqual(['a', 'b', 'b', 'c']);
      expect(reported.mock.calls).toEqual([[expect.stringContaining('the logger failed')]]);
    },
  },
];
