import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, expect, test, vi } from 'vitest';
import { readJsonArgument } from '../../../src/cli/command-line/json-argument.ts';

const folder = mkdtempSync(join(tmpdir(), 'ptk-argument-'));
afterAll(() => rmSync(folder, { recursive: true }));
const file = join(folder, 'saved.json');
const text = '\ufeff{\r\n  "name": "é",\r\n}\r\n';

test.each([
  ['UTF-8', Buffer.from(text)],
  ['UTF-16LE', Buffer.from(text, 'utf16le')],
  ['UTF-16BE', Buffer.from(text, 'utf16le').swap16()],
])('%s is read from a file and from standard input', async (_, bytes) => {
  writeFileSync(file, bytes);
  expect(await readJsonArgument('--faults', file)).toEqual({ name: 'é' });
  using _stdin = vi.spyOn(process, 'stdin', 'get').mockReturnValue(Readable.from([bytes]) as never);
  expect(await readJsonArgument('--faults', '-')).toEqual({ name: 'é' });
});

test('an error names the flag and the file, and does not quote the content', async () => {
  writeFileSync(file, '{"password": hunter2}');
  const { code, message } = Object(
    await readJsonArgument('--faults', file).catch((error) => error),
  );
  expect(code).toBe('USAGE');
  expect(message).toContain(`--faults: ${file} cannot be read as JSON`);
  expect(message).not.toContain('hunter');
  await expect(readJsonArgument('--faults', join(folder, 'none'))).rejects.toThrow('no such file');
});
