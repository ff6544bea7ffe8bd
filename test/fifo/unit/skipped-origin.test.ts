import { expect, test } from 'vitest';
import { freshCursor, originOf, passedOver } from '../../../src/shared/fifo/cursor.ts';

test('a cursor belongs to the first origin whose sequence numbers it skips', () => {
  const first = passedOver(freshCursor(5, 1), 'write-1', 2, 'aaaaaaaaaaaa');
  const second = passedOver(first, 'write-2', 4, 'bbbbbbbbbbbb');
  expect([first, second].map(originOf)).toEqual(['aaaaaaaaaaaa', 'aaaaaaaaaaaa']);
});
