import { expect, onTestFinished } from 'vitest';
import { newProjectId } from '../../support/data/unique-names.ts';
import { deadAfter, minute, type Row, second } from '../row.ts';
import { openStore } from '../stores.ts';

function failWithCause(): never {
  const cause = Object.assign(new Error('violates the constraint positive_total'), {
    // The error code has a letter, because a code of digits alone could also occur in a message id.
    code: 'P0001',
  });
  throw new Error('query failed', { cause });
}

export const reportingRows: readonly Row[] = [
  {
    title:
      'a failure is logged once with its key, stream, attempt and causes, and each attempt is counted and timed',
    async run({ start, publish, advance, expectResult, calls, cell, stream, logged, metrics }) {
      await start(() => (calls.length === 1 ? failWithCause() : undefined));
      await publish('a');
      await advance(30 * second);
      await expectResult(['a']);
      const fields = { key: 'a', attempt: 1, ...(cell.order === 'stream' && { stream }) };
      expect(logged('query failed')).toMatchObject([{ text: 'handler failed', fields }]);
      expect(logged('P0001')).toEqual(logged('handler failed'));
      expect(logged('positive_total')).toEqual([]);
      const outcomes = metrics('ptk.dedup.handled').map(({ outcome }) => outcome);
      expect(outcomes.filter((outcome) => outcome === 'failed' || outcome === 'processed')).toEqual(
        ['failed', 'processed'],
      );
      expect(metrics('ptk.handler.duration')).toMatchObject([
        { outcome: 'failed' },
        { outcome: 'done' },
      ]);
      expect(metrics('ptk.message.latency')).toHaveLength(1);
    },
  },
  {
    title: 'with errorDetails, the messages of causes are logged and stored',
    async run({ start, publish, expectResult, deadLetters, logged }) {
      await start(failWithCause, { ...deadAfter(1), errorDetails: true });
      await publish('a');
      await expectResult([], { a: 'attempts' });
      expect(logged('positive_total').map(({ text }) => text)).toContain('handler failed');
      expect(await deadLetters()).toMatchObject([
        { error: { stack: expect.stringContaining('positive_total') } },
      ]);
    },
  },
  {
    title: 'a tick without a queue counts a due message that it could not publish',
    where: ({ transport, order, transaction, batch }) =>
      transport === 'pull' && order === 'plain' && !transaction && !batch,
    tier: 'release',
    async run({ subscription, newWorker, emulator, cell }) {
      // Uses a separate project. Other toolkit instances on the same database would publish the
      // delayed message, or create a Cloud Tasks task for it.
      const projectId = newProjectId();
      const store = await openStore[cell.store](projectId, emulator.time);
      onTestFinished(store.close);
      const { CLOUD_TASKS_EMULATOR_HOST: _, ...env } = emulator.env;
      const worker = await newWorker({
        ...store.options(),
        projectId,
        emulator: { ...emulator, env } as typeof emulator,
        queues: undefined,
        cpu: 'requests',
        relay: false,
      });
      await worker.publish(subscription, { key: 'a', text: 'a', delayMs: minute });
      const endOutage = emulator.faults.add({
        kind: 'fail-before',
        rpc: 'Publisher.Publish',
        resource: subscription,
      });
      onTestFinished(endOutage);
      await emulator.time.advance(minute);
      expect(await worker.tick()).toMatchObject({ published: 0, failed: 1 });
      endOutage();
      await emulator.time.advance(10 * minute);
      expect(await worker.tick()).toMatchObject({ published: 1, failed: 0 });
    },
  },
];
