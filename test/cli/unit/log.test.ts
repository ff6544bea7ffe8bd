import { stripVTControlCharacters } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { stderrLog } from '../../../src/cli/command-line/log.ts';

function logged(isTTY: boolean, fields: object, text: string): string {
  const before = process.stderr.isTTY;
  process.stderr.isTTY = isTTY;
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => {
    process.stderr.isTTY = before;
    write.mockRestore();
  });
  stderrLog('warn').warn(fields, text);
  return String(write.mock.calls[0]?.[0]);
}
const [raw, escaped] = ['a\u202e\u009b\u2028', 'a\\u202e\\u009b\\u2028'];

test('on a terminal, a command logs text, with controls escaped in every part', () => {
  const text = logged(true, { key: raw, stack_trace: `${raw}\n  at b` }, raw);
  expect(stripVTControlCharacters(text).slice(9)).toBe(
    `warn  ${escaped} key="${escaped}"\n${escaped}\n  at b\n`,
  );
});

test('elsewhere it logs JSON, with the same escapes', () => {
  expect(logged(false, { key: raw }, raw)).toBe(
    `{"severity":"WARNING","message":"${escaped}","key":"${escaped}"}\n`,
  );
});
