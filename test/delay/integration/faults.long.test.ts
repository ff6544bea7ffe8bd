import { afterEach, describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { type DelaySetup, unentered } from '../../support/setups/tasks-without-entry.ts';
import {
  callsOf,
  cameAt,
  oneMessage,
  outcomeOf,
  watchedDispatches,
} from '../support/dispatches.ts';
import { day, delayStacks, hour, minute } from '../support/emulator-delay-layer.ts';

const stacks = await delayStacks();
const { emulator, publisher, open } = stacks;
const { scheduled } = oneMessage(stacks);
const { faults } = emulator;
afterEach(() => faults.reset());

/** Drops the responses to the next `times` Firestore commits. */
const loseCommits = (times: number) =>
  faults.add({ kind: 'answer-lost', rpc: 'Firestore.Commit', times });
/** A payload that is too large to fit into a task. */
const large = 'x'.repeat(100_000);

describe.each<[string, Record<string, string>, DelaySetup]>([
  ['without an entry in the ledger', {}, unentered],
  ['without an id', {}, {}],
  ['under an id', { 'ptk-delay-id': 'order-7' }, {}],
])('%s', (_, id, delay) => {
  describe('a message arrives once and on time although', () => {
    test.each([
      ['it is delivered twice at once', 'duplicate', 1],
      ['it is delivered three times, as the first two answers were lost', 'lost-push-answer', 2],
    ] as const)('%s', async (_title, kind, times) => {
      const stack = await open({ delay });
      faults.add({ kind, resource: stack.source, times });
      const dueAtMs = await scheduled(stack, id);
      expect(faults.counts()[kind]).toBe(times);
      await stack.pass(40 * day);
      expect(await outcomeOf(stack)).toEqual(cameAt(dueAtMs));
    });

    test('its task is dispatched twice at once', async () => {
      const { parser, statuses } = watchedDispatches();
      const stack = await open({ delay, parser });
      faults.add({ kind: 'double-dispatch', resource: stack.queue, times: 1 });
      const dueAtMs = await scheduled(stack, id);
      await stack.pass(40 * day);
      expect(await outcomeOf(stack)).toEqual(cameAt(dueAtMs));
      expect(statuses.length).toBeGreaterThanOrEqual(2);
      expect(statuses.filter((status) => status !== 200 && status !== 429)).toEqual([]);
    });

    test.each(searchSize({ usual: [2], search: [1, 2] }))(
      'its task is dispatched again after %d lost responses',
      async (lost) => {
        const { parser, statuses } = watchedDispatches(lost);
        const stack = await open({ delay, parser });
        const dueAtMs = await scheduled(stack, id);
        await stack.pass(40 * day);
        expect([await outcomeOf(stack), statuses]).toEqual([
          cameAt(dueAtMs),
          Array.from({ length: lost + 1 }, () => 200),
        ]);
      },
    );

    test('its task is dispatched again 31 days after it was done', async () => {
      const stack = await open({ delay });
      const dueAtMs = await scheduled(stack, id);
      const [task] = stack.pending();
      await stack.pass(hour + 31 * day);
      const headers = {
        'X-AppEngine-QueueName': stack.queueId,
        'X-AppEngine-TaskName': task?.name.split('/').at(-1) ?? '',
      };
      expect(await (await callsOf(stack.app))(task?.body ?? '', headers)).toBe(200);
      await stack.pass(day);
      expect(await outcomeOf(stack)).toEqual(cameAt(dueAtMs));
    });

    test.each([
      ['the first write of its release', 1, 0],
      ['the last write of its release', 0, 1],
      ['both writes of its release', 1, 1],
    ])('the response to %s was lost', async (_title, first, last) => {
      const losing: Publisher = {
        async publish(...args) {
          const ids = await publisher.publish(...args);
          if (last > 0) loseCommits(last);
          return ids;
        },
      };
      const stack = await open({ delay, release: { publisher: losing } });
      const dueAtMs = await scheduled(stack, id);
      if (first > 0) loseCommits(first);
      await stack.pass(40 * day);
      expect([await outcomeOf(stack), faults.counts()['answer-lost']]).toEqual([
        cameAt(dueAtMs),
        first + last,
      ]);
    });

    test('the response to each write during scheduling was lost', async () => {
      const stack = await open({ delay });
      const writes = 'ptk-delay-id' in id ? 2 : 1;
      loseCommits(writes);
      const dueAtMs = await scheduled(stack, id, large);
      expect(faults.counts()['answer-lost']).toBe(writes);
      await stack.pass(40 * day);
      expect(await outcomeOf(stack)).toEqual({ ...cameAt(dueAtMs), came: [[large, 'k', dueAtMs]] });
    });

    test('Pub/Sub was down for 10 minutes, during which each dispatch got 503', async () => {
      let isDown = true;
      const flaky: Publisher = {
        publish: async (...args) => {
          if (isDown) throw new ToolkitError('SERVICE_UNAVAILABLE', 'Pub/Sub is down');
          return publisher.publish(...args);
        },
      };
      const { parser, statuses } = watchedDispatches();
      const stack = await open({ delay, parser, release: { publisher: flaky } });
      await scheduled(stack, id);
      await stack.pass(hour + 10 * minute);
      expect(await outcomeOf(stack)).toMatchObject({ came: [], letters: [], tasks: 1 });
      expect([statuses.length > 5, new Set(statuses)]).toEqual([true, new Set([503])]);
      isDown = false;
      const [task] = stack.pending();
      await stack.pass(40 * day);
      expect(await outcomeOf(stack)).toEqual(cameAt(task?.dueAtMs ?? 0));
    });
  });

  test('a lost publish response delivers the message exactly twice, with the same key', async () => {
    const stack = await open({ delay });
    const dueAtMs = await scheduled(stack, id);
    faults.add({
      kind: 'answer-lost',
      rpc: 'Publisher.Publish',
      resource: stack.finalTopic,
      times: 1,
    });
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(dueAtMs, dueAtMs));
    const [first, copy] = await stack.came();
    expect(copy).toEqual({ ...first, messageId: expect.any(String) });
    expect(copy?.messageId).not.toBe(first?.messageId);
  });
});
