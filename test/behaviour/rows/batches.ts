import { expect } from 'vitest';
import { ack, deadLetter, retry } from '../../../src/entry/index.ts';
import {
  abc,
  fullBatchesOf,
  minute,
  namesIn,
  oneGroupFillsBatch,
  type Row,
  second,
} from '../row.ts';

export const batchRows: readonly Row[] = [
  {
    title: 'a batch may return one verdict for each message',
    where: ({ batch }) => batch,
    async run({ start, publish, advance, expectResult, calls }) {
      const verdicts: Record<string, unknown> = {
        a: undefined,
        b: retry({ delayMs: minute }),
        c: deadLetter('refused', 'no'),
        d: ack('processed'),
      };
      await start(({ names }) => names.map((name) => verdicts[name]), fullBatchesOf(4));
      await publish(...Object.keys(verdicts).map((name) => ({ name, group: name })));
      await expect.poll(() => calls[0]?.names).toHaveLength(4);
      await expectResult(['a', 'd'], { c: 'refused' });
      verdicts.b = undefined;
      await advance(minute + 2 * second);
      await expectResult(['a', 'b', 'd'], { c: 'refused' });
    },
  },
  {
    title:
      'in a transaction, the rest of a stream waits for a message whose verdict in the batch is retry()',
    where: ({ batch, order, transaction }) => batch && transaction && order === 'stream',
    async run({ start, publish, advance, expectResult, calls, cell }) {
      const verdicts: Record<string, unknown> = { b: retry({ delayMs: minute }) };
      await start(({ names }) => names.map((name) => verdicts[name]), fullBatchesOf(3));
      await publish(...abc);
      if (oneGroupFillsBatch(cell)) await expect.poll(() => calls[0]?.names).toEqual(abc);
      await advance(15 * second);
      await expectResult(['a']);
      verdicts.b = undefined;
      await advance(minute);
      await expectResult(abc);
    },
  },
  {
    title: 'a single retry() postpones a whole batch without splitting it',
    where: ({ batch }) => batch,
    async run({ start, publish, advance, expectResult, calls, cell }) {
      await start(
        () => (calls.length === 1 ? retry({ delayMs: minute }) : undefined),
        fullBatchesOf(3),
      );
      await publish(
        ...abc.map((name) => (oneGroupFillsBatch(cell) ? name : { name, group: name })),
      );
      await expect.poll(() => calls[0]?.names).toHaveLength(3);
      await advance(15 * second);
      await expectResult([]);
      await advance(minute);
      await expectResult(abc);
    },
  },
  {
    title: 'the backlog of an ordering key does not wait waitMs for each message',
    where: ({ batch, order, transport }) =>
      batch && order === 'orderingKey' && transport === 'pull',
    async run({ start, publish, expectResult, calls, emulator }) {
      await publish(...abc, 'd', 'e', 'f');
      await emulator.time.advance(10 * minute);
      await start(undefined, fullBatchesOf(3));
      // Polls instead of calling `settled`, which would start a partial batch. It waits only for
      // `e`, because the last message may still be waiting for a batch to fill.
      await expect.poll(() => namesIn(calls)).toContain('e');
      await expectResult([...abc, 'd', 'e', 'f']);
    },
  },
];
