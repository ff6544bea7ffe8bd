import { expect, test } from 'vitest';
import { simulate } from '../support/simulator-command.ts';

test('without a protection a run is found that misses it, and told in few lines', async () => {
  const { code, lines } = await simulate('--without', 'a new record is only created');
  expect(code).toBe(1);
  expect(lines.at(-1)).toMatch(/^seed \d+ breaks “The handler of a finished message has run once”: /);
  expect(lines.filter((line) => / publishes /.test(line)).length).toBeLessThan(5);
});

test('an unknown protection is an error that lists them all', async () => {
  const { code, lines } = await simulate('--without', 'none of these');
  expect([code, lines[0]]).toEqual([2, 'there is no protection "none of these"; there are:']);
});
