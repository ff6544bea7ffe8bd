import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const keys = new URL('../../../src/shared/dedup/keys/keys.ts', import.meta.url);

/** Derives keys and fingerprints, and then parses the body as a handler would. */
const program = (item: string, count: number) => `
  import { payloadFingerprint, payloadKey } from ${JSON.stringify(keys)};
  const text = '{"id":"7b1c3e4f","more":{"id":1},"items":[' + ${JSON.stringify(`${item},`)}.repeat(${count}) + '0]}';
  const message = { data: Buffer.from(text), attributes: {} };
  for (const rule of [payloadKey('$.id'), payloadKey(), payloadFingerprint('$'), payloadFingerprint('$.*')])
    rule(message);
  await undefined;
  console.log(JSON.parse(text).items.length);
`;

test.each([
  ['[12,34]', 300_000],
  ['{"b":1,"a":2}', 200_000],
  ['1e999', 400_000],
])('a process that can parse many of %s can derive their keys', async (item, count) => {
  const args = ['--max-old-space-size=48', '--input-type=module', '-e', program(item, count)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(Number(stdout)).toBe(count + 1);
});
