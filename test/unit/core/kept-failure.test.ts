import { expect, test } from 'vitest';
import { failureBehind, nack, verdictOfError } from '../../../src/shared/core/delivery.ts';
import { keptFailureOf, ToolkitError } from '../../../src/shared/core/errors.ts';

test.each<[string, unknown, string, string]>([
  ['an error has its class', new TypeError('card 4111'), 'TypeError', ''],
  ['a code is kept', Object.assign(new Error('no'), { code: 'ECONNREFUSED' }), 'Error', 'ECONNREFUSED'],
  ['a number is a code too', Object.assign(new Error('no'), { code: 14 }), 'Error', '14'],
  ['a text may be data', 'card 4111', '', ''],
  ['so may what stands in place of a name or a code', { name: 'card 4111', code: { card: 4111 } }, '', ''],
  ['and what is longer than a word', { name: 'a'.repeat(65), code: 'a'.repeat(64) }, '', 'a'.repeat(64)],
  ['nothing was thrown', undefined, '', ''],
])('%s', (_, error, name, code) => {
  expect(keptFailureOf(error)).toMatchObject({ name, code });
});

const node = '    at process.processTicksAndRejections (node:internal/process/task_queues:105:5)';
const packaged = '    at Client.send (/app/node_modules/cards/client.js:7:11)';

test.each([
  [
    'a function of a module',
    '',
    '    at charge (file:///app/src/billing.ts:17:9)\n    at handle (file:///app/src/main.ts:3:1)',
    'src/billing.ts:17',
  ],
  ['code without a function', 'no', '    at /app/src/billing.js:17:9', 'src/billing.js:17'],
  ['a file at the root', 'no', '    at charge (/billing.js:17:9)', 'billing.js:17'],
  ['a folder of Windows with a space', 'no', '    at async charge (C:\\our app\\billing.js:17:9)', 'app\\billing.js:17'],
  ['what called a package', 'no', `${node}\n${packaged}\n    at async charge (/app/src/billing.js:17:9)`, 'src/billing.js:17'],
  ['a package alone', 'no', `${packaged}\n${node}\n    at new Promise (<anonymous>)`, ''],
  ['a text that looks like a call', 'no\n    at card (/4111/1111:2:3)\n', node, ''],
])('the place of %s', (_, message, calls, place) => {
  expect(keptFailureOf({ name: 'Error', message, stack: `Error: ${message}\n${calls}` })).toEqual({ name: 'Error', code: '', place });
});

test('an error whose text was changed has no place, since its stack still has the old one', () => {
  const stack = `Error: a\n    at card (/4111/1111:2:3)\n${packaged}`;
  expect(keptFailureOf({ message: 'b', stack }).place).toBe('');
});

test('an error of this very file has its line', () => {
  expect(keptFailureOf(new Error('no')).place).toMatch(/^core\/kept-failure\.test\.ts:\d+$/);
});

test('a verdict tells the failure behind it, and looks like any other', () => {
  const verdict = verdictOfError(new TypeError('no'));
  expect(verdict).toStrictEqual({ kind: 'nack', reason: 'failed' });
  expect(failureBehind(verdict)).toMatchObject({ name: 'TypeError', code: '' });
  for (const other of [
    nack('failed'),
    verdictOfError(new ToolkitError('STORE_UNAVAILABLE', 'down')),
    { kind: 'nack', reason: 'failed' } as const,
  ])
    expect(failureBehind(other)).toBeUndefined();
});
