import { expect, test } from 'vitest';
import { failureOfVerdict, nack, verdictOfError } from '../../../src/shared/core/delivery.ts';
import {
  asHandlerFailure,
  failureLine,
  failureOf,
  keptFailureOf,
  ToolkitError,
} from '../../../src/shared/core/errors.ts';

test.each<[string, unknown, string, string]>([
  ['the class name of an error is stored', new TypeError('card 4111'), 'TypeError', ''],
  [
    'a code is kept',
    Object.assign(new Error('no'), { code: 'ECONNREFUSED' }),
    'Error',
    'ECONNREFUSED',
  ],
  [
    'a numeric code is stored as a string',
    Object.assign(new Error('no'), { code: 14 }),
    'Error',
    '14',
  ],
  ['a thrown string is not stored, since it may be user data', 'card 4111', '', ''],
  [
    'a name or code that is not a single word is not stored',
    { name: 'card 4111', code: { card: 4111 } },
    '',
    '',
  ],
  [
    'a name of 65 characters is dropped, and a code of 64 is stored',
    { name: 'a'.repeat(65), code: 'a'.repeat(64) },
    '',
    'a'.repeat(64),
  ],
  ['a thrown undefined has no name or code', undefined, '', ''],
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
  [
    'a Windows path with a space',
    'no',
    '    at async charge (C:\\our app\\billing.js:17:9)',
    'app\\billing.js:17',
  ],
  [
    'the caller of a dependency',
    'no',
    `${node}\n${packaged}\n    at async charge (/app/src/billing.js:17:9)`,
    'src/billing.js:17',
  ],
  [
    'a stack without application frames',
    'no',
    `${packaged}\n${node}\n    at new Promise (<anonymous>)`,
    '',
  ],
  ['a message that looks like a stack frame', 'no\n    at card (/4111/1111:2:3)\n', node, ''],
])('the source location of %s', (_, message, calls, place) => {
  expect(keptFailureOf({ name: 'Error', message, stack: `Error: ${message}\n${calls}` })).toEqual({
    name: 'Error',
    code: '',
    place,
  });
});

test('an error whose message no longer matches its stack has no source location', () => {
  const stack = `Error: a\n    at card (/4111/1111:2:3)\n${packaged}`;
  expect(keptFailureOf({ message: 'b', stack }).place).toBe('');
});

test('an error created in this file is located by file and line', () => {
  expect(keptFailureOf(new Error('no')).place).toMatch(/^unit\/kept-failure\.test\.ts:\d+$/);
});

test('a nack carries its handler error without an enumerable field', () => {
  const verdict = verdictOfError(new TypeError('no'));
  expect(verdict).toStrictEqual({ kind: 'nack', reason: 'failed' });
  expect(failureOfVerdict(verdict)).toMatchObject({ name: 'TypeError', code: '' });
  for (const other of [
    nack('failed'),
    verdictOfError(new ToolkitError('STORE_UNAVAILABLE', 'down')),
    { kind: 'nack', reason: 'failed' } as const,
  ])
    expect(failureOfVerdict(other)).toBeUndefined();
});

const coded = (code: string) => Object.assign(new Error('s3cret'), { code });

test('the distinct codes of an AggregateError are stored as causes, even if wrapped', () => {
  const all = new AggregateError([
    coded('ECONNREFUSED'),
    coded('ECONNREFUSED'),
    coded('ETIMEDOUT'),
  ]);
  for (const error of [new TypeError('fetch failed', { cause: all }), all, asHandlerFailure(all)])
    expect(keptFailureOf(error).causes).toEqual(['ECONNREFUSED', 'ETIMEDOUT']);
});

test('details are truncated and well-formed, and a long message keeps the stack frames', () => {
  const error = new Error(`\0\u001b[2J\udc00\n${'😀'.repeat(5_000)}`);
  const { message = '', stack = '' } = keptFailureOf(asHandlerFailure(error), true);
  expect([
    message.slice(0, 7),
    message.length,
    message.isWellFormed(),
    stack.isWellFormed(),
  ]).toEqual(['\uFFFD\uFFFD[2J\uFFFD\n', 1_000, true, true]);
  expect(stack).toContain('kept-failure.test.ts');
  expect(keptFailureOf(error)).not.toHaveProperty('message');
});

test.each([
  ['an error', new Error('no', { cause: coded('EPIPE') }), 'no\ncaused by Error: s3cret'],
  ['an error with getters', new DOMException('too slow', 'TimeoutError'), 'too slow'],
  ['a frozen error', Object.freeze(new ToolkitError('REFUSED', 'no')), 'no'],
  ['a string', 'no', 'no'],
  ['an object', { card: '4111' }, 'an object was thrown: { card }'],
])('with details %s keeps its other fields', (_, error, message) => {
  expect(keptFailureOf(error, true)).toMatchObject({ ...keptFailureOf(error), message });
});

test.each([
  [{ name: '', code: '', place: '' }, 'an error without a name'],
  [
    { name: 'TypeError', code: '', place: 'src/a.ts:1', causes: ['ECONNREFUSED'] },
    'TypeError (caused by ECONNREFUSED) at src/a.ts:1',
  ],
  [
    { name: 'Error', code: 'E1', place: '', causes: ['A', 'B'], message: 'a\n\u001bb\u202ec' },
    'Error (E1, caused by A, B): a b c',
  ],
])('%j is one line', (failure, line) => {
  expect(failureLine(failure)).toBe(line);
});

test('a log line has the codes of an error and of its causes, and not the text of a cause', () => {
  const refused = Object.assign(new Error('s3cret'), { code: 'ECONNREFUSED' });
  const fields = failureOf(
    Object.assign(new TypeError('fetch failed', { cause: new AggregateError([refused]) }), {
      code: 'E_PAY',
    }),
  );
  expect(fields).toMatchObject({ error: 'TypeError', code: 'E_PAY', causes: ['ECONNREFUSED'] });
  expect(JSON.stringify(fields)).not.toContain('s3cret');
});
