import { expect, test } from 'vitest';
import { type Handled, verify } from '../../../tools/bench/connect/workers/verify.ts';

const sent = new Map([['a', 2]]);
const run = (index: number, startMs: number): Handled => ({
  stream: 'a',
  index,
  sentMs: 0,
  handlerMs: 5,
  startMs,
  endMs: startMs + 5,
});

test('a benchmark round accepts the reports of its workers in any order', () => {
  expect(() => verify(sent, [run(1, 10), run(0, 0)])).not.toThrow();
});

test.each([
  ['ran twice', [run(0, 0), run(1, 10), run(1, 20)]],
  ['ran out of order', [run(1, 0), run(0, 10)]],
  ['overlapped its predecessor', [run(0, 0), run(1, 4)]],
  ['1 of 2 messages', [run(0, 0)]],
])('a benchmark round fails with "%s"', (message, handled) => {
  expect(() => verify(sent, handled)).toThrow(message);
});
