import { expect, test, vi } from 'vitest';
import {
  intendedAttributeOf,
  warnOfMisspelledAttributes,
} from '../../../src/shared/core/misspelled-attributes.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';

test.each([
  ['ptk_key', 'ptk-key'],
  ['ptkKey', 'ptk-key'],
  ['ptk_delay_ms', 'ptk-delay-ms'],
  ['ptk-delay', 'ptk-delay-ms'],
  ['ptk_delay_id', 'ptk-delay-id'],
  ['Ptk-Deliver-At', 'ptk-deliver-at'],
  ['ptk-sequence', 'ptk-seq'],
  ['ptk-key', undefined],
  ['ptk-dead-record', undefined],
  ['ptk-redriven', undefined],
  ['ptk-probe', undefined],
  ['delay', undefined],
])('the attribute %s stands for %s', (name, intended) => {
  expect(intendedAttributeOf(name)).toBe(intended);
});

test('a misspelled name gets one warning, and none beside the right name', () => {
  const log = { ...silentLog, warn: vi.fn() };
  for (const attributes of [{ ptk_key: 'a' }, { ptk_key: 'b' }, { ptk_seq: '1', 'ptk-seq': '1' }])
    warnOfMisspelledAttributes(
      log,
      testMessage({ attributes: attributes as Record<string, string> }),
    );
  expect(log.warn.mock.calls).toEqual([[{}, expect.stringMatching(/ptk_key .* ptk-key/)]]);
});
