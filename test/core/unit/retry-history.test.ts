import { inspect } from 'node:util';
import { expect, test } from 'vitest';
import { keptFailureOf, ToolkitError, textOf } from '../../../src/shared/core/errors.ts';

const head = 'Total timeout of API Subscriber exceeded before any response was received.';
const clientError = () =>
  new Error(`${head} : Previous errors : [{message: 14 [::1],\ncode: 14},{message: 14, code: 14}]`);

test('the text, the stored details and a printed cause of a client error omit its retries', () => {
  expect(textOf(clientError())).toBe(head);
  expect(JSON.stringify(keptFailureOf(clientError(), true))).not.toContain('Previous errors');
  const printed = inspect(new ToolkitError('SERVICE_UNAVAILABLE', 'failed', clientError()));
  expect(printed).toContain(head);
  expect(printed).not.toContain('Previous errors');
});
