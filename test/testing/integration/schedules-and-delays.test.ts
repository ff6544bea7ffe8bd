import { expect, test, vi } from 'vitest';
import { z } from 'zod';
import { type Delivered, deadLetter } from '../../../src/entry/index.ts';
import { testMessage } from '../../../src/testing/handler-arguments.ts';
import { serve } from '../../examples/example.ts';
import { firstDueAt, hourly, hourMs, started, startMs } from '../support/manual-runner.ts';

test('an occurrence keeps its due time through a retry and as a dead letter', async () => {
  const { time, emulator } = await started();
  const { ptk } = emulator();
  const seen: unknown[] = [];
  const handle = ({ dueAt }: Delivered) => {
    if (seen.push(dueAt) === 1) throw new Error('down');
    return seen.length === 2 ? deadLetter('refused') : undefined;
  };
  await ptk.subscribe('runs', handle, { retry: { minMs: 60_000 }, key: () => 'own key' });
  await ptk.topic('runs').schedule({}, hourly);
  await time.advance(1.5 * hourMs);
  for await (const { message } of ptk.deadLetters.list()) seen.push(message.dueAt);
  await ptk.deadLetters.retry({});
  await ptk.settled();
  expect(seen).toEqual(Array(4).fill(firstDueAt));
});

test('a batch and a push get the due time', async () => {
  const { time, emulator } = await started();
  const { ptk } = emulator();
  const seen: unknown[] = [];
  const runs = ptk.topic('runs');
  await runs.subscribe('batched', ([message]) => void seen.push(message?.dueAt), {
    batch: { size: 1 },
  });
  const endpoint = await serve((request, response) => receiver.listener(request, response));
  const receiver = await runs.receive('pushed', ({ dueAt }) => void seen.push(dueAt), {
    endpoint,
  });
  await runs.schedule({}, { id: 'runs/hourly', everyMs: hourMs });
  await time.advance(hourMs);
  await expect.poll(() => seen).toEqual([firstDueAt, firstDueAt]);
});

test('a message that is not an occurrence has no dueAt', async () => {
  const { time, emulator } = await started();
  const { ptk } = emulator();
  const seen: boolean[] = [];
  await ptk.subscribe('runs', (message) => void seen.push('dueAt' in message));
  await ptk.publish('runs', [
    { key: `user@${firstDueAt.toISOString()}`, json: {} },
    { key: 'delayed', json: {}, delayMs: hourMs },
  ]);
  await time.advance(hourMs);
  expect(seen).toEqual([false, false]);
});

test('testMessage takes dueAt', () => {
  expect({ ...testMessage({ dueAt: firstDueAt }) }).toMatchObject({ dueAt: firstDueAt });
});

test('a typed topic validates a schedule, and derives its key', async () => {
  const { emulator } = await started();
  const { ptk } = emulator();
  const schema = z.object({ plan: z.string() });
  const runs = ptk.topic('runs', { schema, key: ({ plan }) => plan });
  const inStream = ptk.topic('runs', { schema, stream: ({ plan }) => plan });
  const plan = { plan: 'basic' };
  // @ts-expect-error
  await expect(runs.schedule({ plna: 'basic' }, hourly)).rejects.toThrow('does not fit the schema');
  // @ts-expect-error
  await expect(runs.schedule(plan, { ...hourly, tz: 'UTC' })).rejects.toThrow('timeZone?');
  // @ts-expect-error
  await expect(runs.schedule(plan, { id: 'a' })).rejects.toThrow('needs cron or everyMs');
  await expect(inStream.schedule(plan, hourly)).rejects.toThrow("topic's stream function");
  expect(
    await runs.schedule(plan, { id: 'a', cron: '0 9 * * *', timeZone: 'Europe/Berlin' }),
  ).toMatchObject({ id: 'a', key: 'basic', dueAt: new Date(startMs + 8 * hourMs) });
});

test.each(['delay', 'startAfter', 'runAt'])(
  'the option %s of publish is refused, and nothing is published',
  async (option) => {
    const { ptk } = (await started()).emulator();
    const handle = vi.fn();
    await ptk.subscribe('runs', handle);
    await expect(ptk.publish('runs', { json: {} }, { [option]: hourMs })).rejects.toThrow(
      new RegExp(`no option ${option}.*delayMs`),
    );
    await expect(ptk.publish('runs', { json: {}, [option]: 1 })).rejects.toThrow(
      /(Did you mean|set) delayMs/,
    );
    await ptk.settled();
    expect(handle).not.toHaveBeenCalled();
  },
);

test.each([
  ['the field runAt', [{ topic: 'later', json: {}, runAt: firstDueAt }], /runAt.*delayMs/],
  [
    'a second argument with delayMs',
    [{ topic: 'later', json: {} }, { delayMs: hourMs }],
    /send has no option delayMs in argument 2.*Set it in the message/,
  ],
])('send refuses %s, and nothing is published', async (_, given, expected) => {
  const { ptk } = (await started()).emulator();
  const [handle, onError] = [vi.fn(), vi.fn()];
  await ptk.subscribe('later', handle);
  await ptk.subscribe(
    'runs',
    async (_, { send }) => void (await Reflect.apply(send, undefined, given).catch(onError)),
    { transaction: true },
  );
  await ptk.publish('runs', { json: {} });
  await ptk.settled();
  expect(onError.mock.calls).toMatchObject([[{ message: expect.stringMatching(expected) }]]);
  expect(handle).not.toHaveBeenCalled();
});
