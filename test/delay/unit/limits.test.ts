import { describe, expect, test } from 'vitest';
import type { Draft } from '../../../src/shared/core/publishing.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const context = { signal: new AbortController().signal };
const data = Buffer.from('x');
const inAYear = { id: 'order 7', inMs: 31_536_000_000 };
const many = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [`a${index}`, '']));

/** For each Pub/Sub limit, the largest valid message and an invalid message. `é` is two bytes. */
const limits: [
  string,
  allowed: Partial<Draft>,
  refused: Partial<Draft>,
  code: string,
  message: string,
][] = [
  [
    'an attribute value',
    { attributes: { a: 'é'.repeat(512) } },
    { attributes: { a: `${'é'.repeat(512)}x` } },
    'MESSAGE_TOO_LARGE',
    'the value of attribute a takes 1025 bytes; at most 1024 are allowed',
  ],
  [
    'an attribute name',
    { attributes: { ['é'.repeat(128)]: '' } },
    { attributes: { [`b${'é'.repeat(128)}`]: '' } },
    'MESSAGE_TOO_LARGE',
    `the attribute name b${'é'.repeat(39)}… takes 257 bytes; at most 256 are allowed`,
  ],
  [
    'no attribute name',
    { attributes: {} },
    { attributes: { '': 'b' } },
    'MALFORMED_MESSAGE',
    'an attribute of the message has an empty name',
  ],
  [
    'a key',
    { key: 'k'.repeat(1_024) },
    { key: 'k'.repeat(2_000) },
    'MESSAGE_TOO_LARGE',
    'key takes 2000 bytes; at most 1024 are allowed',
  ],
  [
    'an ordering key',
    { orderingKey: 'o'.repeat(1_024) },
    { orderingKey: 'o'.repeat(1_025) },
    'MESSAGE_TOO_LARGE',
    'the ordering key takes 1025 bytes; at most 1024 are allowed',
  ],
];

describe('schedule', () => {
  test.each(limits)(
    'enforces Pub/Sub’s limits at once: %s',
    async (_, allowed, refused, code, message) => {
      const world = setUpDelay();
      await expect(world.delays.schedule({ data, ...refused }, inAYear)).rejects.toMatchObject({
        code,
        message,
      });
      expect([world.tasks.size, await world.delays.get('order 7')]).toEqual([0, undefined]);
      await world.delays.schedule({ data, ...allowed }, inAYear);
      expect(world.tasks.size).toBe(1);
    },
  );
});

describe('a delayed message', () => {
  const delayed = (attributes: Record<string, string>, id: Record<string, string>) =>
    testMessage({ attributes: { ...attributes, 'ptk-delay-ms': '5000', ...id } });

  test.each<[string, Record<string, string>, object]>([
    ['without an id', {}, {}],
    ['with the ledger', { 'ptk-delay-id': 'order 7' }, {}],
    ['in handlerless mode', {}, { handlerless: true }],
  ])('%s may have 96 user attributes, and is dead-lettered with 97', async (_, id, parts) => {
    const { delay, tasks } = setUpDelay(parts);
    expect(await delay(delayed(many(97), id), context)).toMatchObject({
      kind: 'deadLetter',
      reason: 'tooLarge',
      detail: 'the message has 101 attributes; at most 100 are allowed',
    });
    expect(tasks.size).toBe(0);
    expect(await delay(delayed(many(96), id), context)).toEqual({
      kind: 'ack',
      reason: 'scheduled',
    });
  });

  test('has 100 attributes at most when it is released', async () => {
    const { delay, release, task, topics } = setUpDelay();
    await delay(delayed(many(96), {}), context);
    await release(task(0));
    expect(topics.map(([, { attributes }]) => Object.keys(attributes).length)).toEqual([100]);
  });
});
