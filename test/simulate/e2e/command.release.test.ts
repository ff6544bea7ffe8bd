/** @module-tag git-history */
import { expect, test } from 'vitest';
import { simulate } from '../support/simulator-command.ts';

test('simulate --without finds a failing seed and prints a short trace', async () => {
  const { code, lines } = await simulate(
    '--without',
    'a new record never overwrites an existing one',
  );
  expect(code).toBe(1);
  // The recorded seed decides whether the repeated handler has a transaction.
  expect(lines.find((line) => line.startsWith('seed '))).toMatch(
    /^seed \d+ breaks “(The handler of a finished message has run|With `transaction: true`.*) once”: /,
  );
  expect(lines.filter((line) => / publishes /.test(line)).length).toBeLessThan(5);
});

test('an unknown protection is an error that lists them all', async () => {
  const { code, lines } = await simulate('--without', 'none of these');
  expect([code, lines[0]]).toEqual([2, 'there is no protection "none of these"; there are:']);
});
