import type { RequestHandler } from 'express';
import { describe, expect, test } from 'vitest';
import { createRepair, type Repaired } from '../../../src/shared/delay/repair.ts';
import { unentered } from '../../support/setups/tasks-without-entry.ts';
import { cameAt, oneMessage, outcomeOf } from '../support/dispatches.ts';
import {
  type DelayStack,
  day,
  delayStacks,
  hour,
  minute,
} from '../support/emulator-delay-layer.ts';

const stacks = await delayStacks();
const { time, open, tasks } = stacks;
const { scheduled } = oneMessage(stacks);

const location = (queue: string) => queue.slice(0, queue.indexOf('/queues/'));
const nothing = { checked: 0, rearmed: 0, overdue: 0, tooNew: 0, failed: 0 };
const repaired = (
  { queue }: DelayStack,
  state: Repaired['queues'][number]['state'],
  counts: Partial<Repaired> = {},
) => ({
  queues: [{ queue, state }],
  ...nothing,
  ...counts,
});
const sumOf = (counts: readonly Repaired[], what: keyof typeof nothing) =>
  counts.reduce((sum, each) => sum + each[what], 0);

/** Middleware that responds in place of the release service while `answer.status` is set. */
function gatedDispatches() {
  const answer: { status?: number | undefined } = {};
  const parser: RequestHandler = (_, response, next) =>
    void (answer.status === undefined ? next() : response.sendStatus(answer.status));
  return { answer, parser };
}

describe('a task of an earlier release, without a ledger entry', () => {
  test('repair reports a paused queue, and the message arrives once after resume', async () => {
    const stack = await open({ delay: unentered });
    await scheduled(stack, {});
    await tasks.pauseQueue({ name: stack.queue });
    await stack.pass(2 * hour);
    expect(await outcomeOf(stack)).toEqual({ ...cameAt(), tasks: 1 });
    expect(await stack.repair()).toEqual(repaired(stack, 'paused'));
    await tasks.resumeQueue({ name: stack.queue });
    const resumedAtMs = time.nowMs();
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(resumedAtMs));
  });

  test.each([
    [18, 18],
    [25, 25],
    [60, 50],
  ])(
    'a message due in %i days survives a 12-day queue pause from day %i and a failed attempt',
    async (dueDay, fromDay) => {
      const { parser, answer } = gatedDispatches();
      const stack = await open({ delay: unentered, parser });
      await stack.publish({ 'ptk-key': 'k', 'ptk-delay-ms': String(dueDay * day) });
      await stack.until(() => expect(stack.pending()).toHaveLength(1));
      await stack.pass(fromDay * day - minute);
      await tasks.pauseQueue({ name: stack.queue });
      await stack.pass(12 * day);
      answer.status = 503;
      await tasks.resumeQueue({ name: stack.queue });
      await stack.quiet();
      answer.status = undefined;
      await stack.pass(60 * day);
      expect((await stack.came()).map(({ attributes }) => attributes['ptk-key'])).toEqual(['k']);
    },
  );

  test('dispatches that never reach the release endpoint do not count towards maxAttempts', async () => {
    const { parser, answer } = gatedDispatches();
    const stack = await open({
      delay: unentered,
      parser,
      release: { options: { maxAttempts: 10 } },
      queue: { retryConfig: { maxAttempts: -1 } },
    });
    await scheduled(stack, {});
    answer.status = 503;
    await stack.pass(2 * hour);
    expect([stack.pending().length, await stack.came()]).toEqual([1, []]);
    answer.status = undefined;
    await stack.pass(2 * hour);
    const { came, letters } = await outcomeOf(stack);
    expect([came.length, letters]).toEqual([1, []]);
  });

  test('a message in a purged queue is lost, and repair cannot find it', async () => {
    const stack = await open({ delay: unentered });
    await scheduled(stack, {});
    await tasks.purgeQueue({ name: stack.queue });
    await stack.pass(minute);
    expect(await stack.repair()).toEqual(repaired(stack, 'running'));
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt());
  });
});

describe.each([
  ['under an id', { 'ptk-delay-id': 'order-7' }, 'order-7'],
  ['without an id', {}, expect.stringMatching(/^[0-9a-f]{64}$/)],
])('with the ledger, %s', (_, id, storedId) => {
  test('repair reports a paused queue and changes nothing; the message arrives after resume', async () => {
    const stack = await open();
    const dueAtMs = await scheduled(stack, id);
    await tasks.pauseQueue({ name: stack.queue });
    await stack.pass(dueAtMs + minute - time.nowMs());
    expect(await outcomeOf(stack)).toEqual({ ...cameAt(), tasks: 1, entries: 1 });
    const before = stack.pending();
    expect(await stack.repair()).toEqual(repaired(stack, 'paused', { checked: 1 }));
    await stack.pass(1);
    const overdue = repaired(stack, 'paused', { checked: 1, overdue: 1 });
    expect(await Promise.all([stack.repair(), stack.repair()])).toEqual([overdue, overdue]);
    expect(stack.pending()).toEqual(before);
    await tasks.resumeQueue({ name: stack.queue });
    const resumedAtMs = time.nowMs();
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(resumedAtMs));
  });

  test('after a purge, concurrent repairs create one task, and the message arrives on time', async () => {
    const stack = await open();
    const dueAtMs = await scheduled(stack, id);
    await tasks.purgeQueue({ name: stack.queue });
    await stack.pass(minute);
    expect(stack.pending()).toEqual([]);
    const both = await Promise.all([stack.repair(), stack.repair()]);
    expect([sumOf(both, 'rearmed'), sumOf(both, 'failed')]).toEqual([1, 0]);
    const made = stack.pending();
    expect(made.map((task) => task.dueAtMs)).toEqual([dueAtMs]);
    expect(await stack.repair()).toEqual(repaired(stack, 'running', { checked: 1 }));
    expect(stack.pending()).toEqual(made);
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(dueAtMs));
  });

  test('after a purge, a repair past the due time delivers the message immediately, once', async () => {
    const stack = await open();
    await scheduled(stack, id);
    await tasks.purgeQueue({ name: stack.queue });
    await stack.pass(50 * day);
    expect(await outcomeOf(stack)).toEqual({ ...cameAt(), entries: 1 });
    expect(await stack.repair()).toEqual(repaired(stack, 'running', { checked: 1, rearmed: 1 }));
    const repairedAtMs = time.nowMs();
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(repairedAtMs));
  });

  test('repair reports a deleted queue, and recreates the task once the queue exists again', async () => {
    const stack = await open();
    const { queue, repair } = stack;
    await scheduled(stack, id);
    await tasks.deleteQueue({ name: queue });
    await stack.pass(minute);
    const reason = expect.stringMatching(/^Cloud Tasks: /);
    const failures = [{ id: storedId, reason }];
    expect(await repair()).toEqual(
      repaired(stack, 'missing', { checked: 1, failed: 1, failure: reason, failures }),
    );
    expect(await repair()).toEqual(repaired(stack, 'missing', { checked: 1, tooNew: 1 }));
    // The name of a deleted queue cannot be reused for 7 days.
    await stack.pass(7 * day);
    await tasks.createQueue({ parent: location(queue), queue: { name: queue } });
    expect(await repair()).toEqual(repaired(stack, 'running', { checked: 1, rearmed: 1 }));
    const repairedAtMs = time.nowMs();
    // The recreated task may already have run.
    expect(await repair()).toMatchObject({ rearmed: 0, tooNew: 0, failed: 0 });
    await stack.pass(40 * day);
    expect(await outcomeOf(stack)).toEqual(cameAt(repairedAtMs));
  });

  test('repair moves a message from a deleted queue to the new queue, keeping its due time', async () => {
    const stack = await open();
    const dueAtMs = await scheduled(stack, id);
    await tasks.deleteQueue({ name: stack.queue });
    const { ledger, payloads, scheduler, system } = stack;
    const other = await open({ release: { ledger, payloads } });
    await other.pass(minute);
    const repair = createRepair({ ledger, scheduler, system, queues: [other.queue] });
    expect(await repair()).toEqual(repaired(other, 'running', { checked: 1, rearmed: 1 }));
    expect(other.pending().map((task) => task.dueAtMs)).toEqual([dueAtMs]);
    expect(await repair()).toEqual(repaired(other, 'running', { checked: 1 }));
    await other.pass(40 * day);
    expect([await outcomeOf(stack), other.pending(), await other.letters()]).toEqual([
      cameAt(dueAtMs),
      [],
      [],
    ]);
  });
});
