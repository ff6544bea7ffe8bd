import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import type { Prepared } from '../../../src/runtime/context/prepare.ts';
import { prepareList, resultsOf } from '../../../src/runtime/publish/list-errors.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const { connectedAnew, waitingKeys } = connections();

async function connected() {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'rows');
  return ptk;
}
const rowsWith = (last: Outgoing): Outgoing[] => [
  { key: 'a', id: 'taken', delayMs: 60_000, json: {} },
  { key: 'b', json: {} },
  { key: 'c', json: {}, ...last },
];
const errorOf = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error) => error,
  );
const noneOf = (count: number) =>
  `None of the ${count} messages was stored, so repeating the call is safe`;

test('an invalid message is named by its position and key, in and outside a transaction', async () => {
  const ptk = await connected();
  const cases: [Outgoing, string][] = [
    [{ stream: '' }, ' (key "c"): stream is empty'],
    [{ key: '' }, ': the key of the message is empty'],
    [{ key: 'k'.repeat(2_000) }, ` (key "${'k'.repeat(100)}"): key takes 2000 bytes`],
    [{ json: { amount: Number.NaN } }, ' (key "c"): json holds a number that is not finite'],
    [{ id: '', delayMs: 60_000 }, ' (key "c"): the delay id must be'],
    [{ id: 'taken', delayMs: 60_000 }, ' (key "c"): two delayed messages'],
  ];
  for (const [last, text] of cases)
    for (const call of [
      () => ptk.publish('rows', rowsWith(last)),
      () => ptk.transaction((transaction) => ptk.publish('rows', rowsWith(last), { transaction })),
    ]) {
      const error = await errorOf(call());
      expect(error).toBeInstanceOf(ToolkitError);
      expect(error.message).toContain(`the message at index 2 of the list${text}`);
      expect(error.message.split('. ').slice(1)).toEqual([noneOf(3)]);
      expect(error.stack).toContain(error.message);
    }
  expect(waitingKeys('rows')).toEqual([]);
});

test('a typed topic names the position, whichever of its steps fails', async () => {
  const ptk = await connected();
  type Row = { id?: string; stream?: unknown; amount?: unknown };
  const rows = ptk.topic<Row>('rows', {
    schema: z.looseObject({ amount: z.number().optional() }),
    key: ({ id }) => (id as string).trim(),
    stream: ({ stream }) => stream as string,
  });
  const cases: [Row, string, new (...given: never[]) => Error][] = [
    [{ id: 'b', amount: Number.NaN }, ': json holds', ToolkitError],
    [{ id: 'b', amount: 'x' }, ': the value does not fit the schema at $.amount', ToolkitError],
    [{}, ': Cannot read properties of undefined', TypeError],
    [{ id: 'b', stream: 1 }, ' (key "b"): the stream of the value is of type number', ToolkitError],
    [{ id: 'b', stream: '' }, ' (key "b"): stream is empty', ToolkitError],
  ];
  for (const [row, text, type] of cases) {
    const list = [{ id: 'a' }, row];
    for (const call of [
      () => rows.publish(list),
      () => ptk.transaction((transaction) => rows.publish(list, { transaction })),
    ]) {
      const error = await errorOf(call());
      expect(error).toBeInstanceOf(type);
      expect(error.message).toContain(`the message at index 1 of the list${text}`);
      expect(error.message.split('. ').slice(1)).toEqual([noneOf(2)]);
    }
  }
});

test('a key conflict names the message, and counts the others that were stored', async () => {
  const ptk = await connected();
  const list = ['a', 'b', 'a'].map((key, json) => ({ key, stream: 's', json }));
  const failure = (fate: string) => ({
    code: 'KEY_CONFLICT',
    message: expect.stringMatching(
      `^the message at index 2 of the list \\(key "a"\\): .*\\. ${fate}$`,
    ),
  });
  await expect(
    ptk.transaction((transaction) => ptk.publish('rows', list, { transaction })),
  ).rejects.toMatchObject(failure(noneOf(3)));
  await expect(ptk.publish('rows', list)).rejects.toMatchObject(
    failure(
      '2 of the 3 messages were stored. Repeating the call with the same keys and bodies is safe',
    ),
  );
  expect(waitingKeys('rows')).toEqual(['a', 'b']);
});

test.each([
  ['b', ' (key "b")', 'with the same keys and bodies is safe'],
  [
    undefined,
    '',
    'is not safe: a message without a key would be delivered twice, so give each a key',
  ],
])(
  'after a timeout of a message with the key %s, the error says whether to repeat',
  (key, named, advice) => {
    const list = prepareList(
      [{ key: 'refused' }, { key: 'a' }, { key }],
      ({ key = 'generated' }) => ({ unnumbered: { key } }) as Prepared,
    );
    // Other calls of the same request get this object too.
    const timeout = new ToolkitError('SERVICE_UNAVAILABLE', 'no answer', new Error('cause'), 5);
    expect(() =>
      resultsOf(list, [
        { status: 'rejected', reason: new ToolkitError('REFUSED', 'invalid') },
        { status: 'fulfilled', value: { key: 'a' } },
        { status: 'rejected', reason: timeout },
      ]),
    ).toThrow(
      expect.objectContaining({
        code: 'SERVICE_UNAVAILABLE',
        cause: timeout.cause,
        retryAfterMs: 5,
        message: `the message at index 2 of the list${named}: no answer. 1 of the 3 messages was stored, and 1 more may have been. Repeating the call ${advice}`,
      }),
    );
    expect(timeout.message).toBe('no answer');
  },
);
