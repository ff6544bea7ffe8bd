import { expect, test } from 'vitest';
import { type Call, violationsIn } from './violations.ts';

const [killedAtMs, restartedAtMs] = [100, 110];
const first: Call = {
  id: 'a/2',
  route: 'orders',
  group: 'a',
  position: 2,
  hasKey: true,
  answer: 204,
  path: '/events',
  idempotencyKey: 'a%2F2',
  attempt: 1,
  atMs: 10,
  dueAtMs: 10,
};
const next = { id: 'a/3', idempotencyKey: 'a%2F3', position: 3 };

test.each<[second: Partial<Call>, violations: string[]]>([
  [next, []],
  [{ atMs: 120 }, []],
  [{ attempt: 2 }, ['repeated without a kill']],
  [{ ...next, position: 1 }, ['out of order']],
  [{ ...next, dueAtMs: 11 }, ['early']],
  [{ ...next, path: '/refunds' }, ['on the wrong route']],
  [{ ...next, attempt: 0 }, ['wrong attempt number']],
  [{ atMs: 120, idempotencyKey: 'b' }, ['wrong Idempotency-Key']],
  [{ atMs: 120, idempotencyKey: 'b', hasKey: false }, ['wrong Idempotency-Key']],
])('a second call with %j has the violations %j', (second, violations) => {
  const found = violationsIn([first, { ...first, ...second }], killedAtMs, restartedAtMs);
  expect(found.map(({ violation }) => violation)).toEqual(violations);
});
