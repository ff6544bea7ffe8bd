import { expect, test } from 'vitest';
import {
  consumersNamed,
  decideConsumers,
  registrationsOf,
} from '../../../src/operator/names/decide-consumers.ts';

/**
 * Pairs of subscription and consumer name. The later a pair is listed, the more recently it was
 * seen.
 */
const registered = (
  [
    ['orders', 'billing'],
    ['billing', 'audit'],
    ['old', 'new'],
    ['renamed', 'renamed'],
    ['renamed', 'renamed-v2'],
    ['', 'function'],
  ] as const
).map(([name, consumer], lastSeenAtMs) => ({
  name,
  consumer,
  lastSeenAtMs,
  service: { project: 'shop' },
}));

const both = ['renamed-v2', 'renamed'];

test.each([
  ['orders', ['billing'], ['billing']],
  ['projects/shop/subscriptions/orders', ['billing'], ['billing']],
  ['projects/other/subscriptions/orders', [], []],
  ['billing', ['audit'], ['billing']],
  ['old', ['new'], ['old']],
  ['renamed', both, ['renamed']],
  ['function', [], ['function']],
])('%s stands for %j as a subscription and %j as a consumer', (name, ...expected) => {
  const kinds = ['subscription', 'consumer'] as const;
  expect(kinds.map((kind) => decideConsumers(name, kind, registered, ['old']))).toEqual(expected);
});

test('CONSUMER selects an unknown name as a consumer', () => {
  expect(consumersNamed('unknown', registered)).toEqual(['unknown']);
});

test('a function without a subscription is found by the name of its consumer', () => {
  expect(registrationsOf('function', registered)).toEqual([registered.at(-1)]);
});
