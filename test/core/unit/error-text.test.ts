import { expect, test } from 'vitest';
import { textOf } from '../../../src/shared/core/errors.ts';
import { textWithGrant } from '../../../src/shared/core/grants.ts';

test.each<[unknown, string]>([
  [
    { message: 'declined', code: 'card_declined', status: 402, card: '4242' },
    'declined (code card_declined, status 402)',
  ],
  [
    { name: 'Ada', card: '4242', 'ada@example.com': 1, message: { card: '4242' } },
    'an object was thrown: { name, card, message }',
  ],
  [Object.create(null), 'an object was thrown: {  }'],
  [['4242'], 'an array was thrown'],
  [Buffer.from('4242'), 'an array was thrown'],
])('a thrown %j is described without its values', (thrown, text) => {
  expect(textOf(thrown)).toBe(text);
});

test('only a missing permission gets the command that grants a role', () => {
  const text = (code: number, message: string) =>
    textWithGrant(Object.assign(new Error(message), { code }), 'pubsub.publisher');
  expect(text(7, 'denied')).toMatch(
    /^denied; `gcloud projects add-iam-policy-binding .* --role=roles\/pubsub.publisher`/,
  );
  expect([text(14, 'down'), text(7, 'the API is disabled')]).toEqual([
    'down',
    'the API is disabled',
  ]);
});
