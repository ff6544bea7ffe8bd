import { expect, test } from 'vitest';
import { bisect } from '../../../src/shared/core/bisect.ts';

test.each([
  ['sequential', 'done', 'abcde abc ab a b c de', 'done'],
  ['sequential', 'split', 'abcde abc ab a b c de', 'done'],
  ['sequential', 'stop', 'abcde abc ab a b', 'stop'],
  ['concurrent', 'done', 'abcde abc de ab c a b', 'done'],
] as const)(
  'a %s bisection whose bad item returns %s attempts %s',
  async (order, step, expected, result) => {
    const attempted: string[] = [];
    const attempt = async (part: readonly string[]) => {
      attempted.push(part.join(''));
      if (!part.includes('b')) return 'done';
      return part.length > 1 ? 'split' : step;
    };
    expect(await bisect([...'abcde'], attempt, order)).toBe(result);
    expect(attempted.join(' ')).toBe(expected);
  },
);
