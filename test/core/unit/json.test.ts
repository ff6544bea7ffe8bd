import { expect, test, vi } from 'vitest';
import { readable } from '../../../src/console/pages/message-actions.ts';
import { toDelivered } from '../../../src/runtime/context/message.ts';
import { messageOf } from '../../../src/shared/backends/transports/push.ts';
import { isNestedDeeper } from '../../../src/shared/core/json.ts';
import { parsed } from '../../../src/shared/dedup/keys/canonical.ts';
import { wakeUpOf } from '../../../src/shared/delay/decide-wake-ups.ts';
import { readTask } from '../../../src/shared/delay/tasks.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const nested = (levels: number) => '['.repeat(levels) + ']'.repeat(levels);
const jsonOf = (text: string) => toDelivered({ ...testMessage(), data: Buffer.from(text) }).json();

test.each([
  ['[[1]]', false],
  ['[{"a":[]}]', true],
  ['[[],{},[],{}]', false],
  ['[[[', true],
  ['["[[[{{{"]', false],
  ['["]]]",[[]]]', true],
  [String.raw`["\"[[["]`, false],
  [String.raw`["\\",[[]]]`, true],
  ['["[[[', false],
])('whether %s has more than two levels is %s', (text, isDeeper) => {
  expect(isNestedDeeper(text, 2)).toBe(isDeeper);
});

const deep = nested(100_001);
const tooDeep = { code: 'MALFORMED_MESSAGE', message: expect.stringContaining('levels deep') };

test.each<[string, () => unknown]>([
  [
    'a key rule',
    () => expect(() => parsed(Buffer.from(deep))).toThrow(expect.objectContaining(tooDeep)),
  ],
  ['message.json', () => expect(() => jsonOf(deep)).toThrow(expect.objectContaining(tooDeep))],
  ['a push body', () => expect(() => messageOf({ headers: {}, body: deep })).toThrow('push body')],
  [
    'an unwrapped push',
    () => {
      const { data } = messageOf({ headers: { 'x-goog-pubsub-message-id': '1' }, body: deep });
      expect(data.length).toBe(deep.length);
    },
  ],
  ['a wake-up', () => expect(wakeUpOf(`{"ptkWake":${deep}}`)).toBeUndefined()],
  ['a task', () => expect(readTask(deep)).toMatchObject({ error: { code: 'MALFORMED_MESSAGE' } })],
  ['the console', () => expect(readable(Buffer.from(deep))).toBe(deep)],
])('%s does not parse JSON that is nested too deeply', (_, read) => {
  using parse = vi.spyOn(JSON, 'parse');
  read();
  expect(parse.mock.calls.length).toBe(0);
});

test('a handler gets JSON that is too deep for a key rule', () => {
  expect(Array.isArray(jsonOf(nested(100_000)))).toBe(true);
});
