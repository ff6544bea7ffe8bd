import { describe, expect, test } from 'vitest';
import type { PayloadStore } from '../../../src/entry/index.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { payloadRef } from '../../../src/shared/delay/payloads.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { unentered } from '../../support/setups/tasks-without-entry.ts';

const context = { signal: new AbortController().signal };
const refused = new ToolkitError('REFUSED', 'no');
const down = new ToolkitError('STORE_UNAVAILABLE', 'the payload store is down');
const data = Buffer.alloc(200_000, 7);

/** A payload store that serves `answers` reads, and then fails until `left.answers` is raised. */
function failingStore(answers: number) {
  const stored = memoryPayloadStore();
  const left = { answers };
  const get: PayloadStore['get'] = async (ref) => {
    left.answers -= 1;
    if (left.answers < 0) throw down;
    return stored.get(ref);
  };
  return { stored, left, payloads: { ...stored, get } };
}

type World = ReturnType<typeof setUpDelay>;
const byMessage = ({ delay }: World) =>
  delay(testMessage({ data, attributes: { 'ptk-key': 'k', 'ptk-delay-ms': '5000' } }), context);
const underId = ({ delays }: World) =>
  delays.schedule({ data, key: 'k' }, { id: 'order 7', inMs: 5_000 });

/** The size in bytes and the key of each dead letter. */
const lettersOf = ({ kept }: World['deadLetters']) =>
  kept.map(({ message }) => [message.data.length, message.attributes['ptk-key']]);

async function setUp(
  schedule: (world: World) => Promise<unknown>,
  answers: number,
  maxAttempts = 0,
) {
  const { stored, left, payloads } = failingStore(answers);
  const world = setUpDelay(
    { ...unentered, payloads },
    { payloads, options: { maxAttempts } },
    { payloads },
  );
  await schedule(world);
  const only = world.task(0) ?? expect.fail();
  const { payload } = world.bodies()[0];
  const letters = () => lettersOf(world.deadLetters);
  return {
    ...world,
    left,
    failing: payloads,
    only,
    letters,
    storedBytes: async () => (await stored.get(payload))?.length,
  };
}

describe('the dead letter of a message with a stored payload', () => {
  test.each([
    ['a task alone', byMessage],
    ['the ledger', underId],
  ])(
    'scheduled with %s uses the loaded payload although the store has since failed',
    async (_, schedule) => {
      const { failure, dispatched, only, letters } = await setUp(schedule, 1);
      failure.publish = refused;
      expect(await dispatched(only)).toEqual({ kind: 'deadLettered', reason: 'refused' });
      expect(letters()).toEqual([[200_000, 'k']]);
    },
  );

  test.each([
    ['a task alone', byMessage],
    ['the ledger', underId],
  ])('scheduled with %s takes the place of the payload', async (_, schedule) => {
    const { failure, dispatched, only, storedBytes } = await setUp(schedule, 1);
    failure.publish = refused;
    await dispatched(only);
    expect(await storedBytes()).toBeUndefined();
  });

  test('waits for the payload store if the ledger entry was deleted', async () => {
    const { left, only, failing: payloads } = await setUp(underId, 0);
    const { dispatched, deadLetters } = setUpDelay({}, { payloads });
    await expect(dispatched(only)).rejects.toThrow(down);
    left.answers = 1;
    expect(await dispatched(only, 2)).toEqual({ kind: 'deadLettered', reason: 'ledgerMissing' });
    expect(lettersOf(deadLetters)).toEqual([[200_000, 'k']]);
  });

  test('holds the task body if the store is down on the last attempt; the payload is kept', async () => {
    const { dispatched, only, letters, storedBytes } = await setUp(byMessage, 0, 3);
    await expect(dispatched(only, 2)).rejects.toThrow(down);
    expect(await dispatched(only, 3)).toEqual({ kind: 'deadLettered', reason: 'attempts' });
    expect(letters()).toEqual([[only.body.length, undefined]]);
    expect(await storedBytes()).toBeGreaterThan(200_000);
  });

  test('holds the task body if the payload cannot be decoded; the payload is kept', async () => {
    const { releasing, payloads, deadLetters } = setUpDelay();
    const bytes = Buffer.from('no line of JSON');
    const payload = payloadRef('p', bytes);
    await payloads.put(payload, bytes, 1_000);
    const times = { hop: 1, dueAtMs: 2_000, scheduledForMs: 2_000 };
    const body = JSON.stringify({
      v: 1,
      source: 's',
      key: 'k',
      instruction: 'after 5',
      ...times,
      payload,
    });
    expect(await releasing({ id: 't', queue: 'q', body, attempt: 1 })).toEqual({
      kind: 'deadLettered',
      reason: 'malformed',
    });
    expect(deadLetters.kept).toMatchObject([{ message: { data: Buffer.from(body) } }]);
    expect(await payloads.get(payload)).toHaveLength(15);
  });
});
