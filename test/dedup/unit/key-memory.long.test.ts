import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const keys = new URL('../../../src/shared/dedup/keys/keys.ts', import.meta.url);

/** Derives keys and fingerprints, and then parses the body as a handler would. */
const program = (data: string) => `
  import { cloudEventFingerprint, cloudEventKey, payloadFingerprint, payloadKey } from ${JSON.stringify(keys)};
  const list = (item, count) => '[' + (item + ',').repeat(count) + '0]';
  const names = (count) => '{' + Array.from({ length: count }, (_, n) => '"k' + n + '":0') + '}';
  const data = Buffer.from('{"specversion":"1.0","source":"s","id":"7b1c3e4f","data":' + ${data} + '}');
  for (const rule of [
    payloadKey('$.id'),
    payloadKey(),
    payloadFingerprint('$'),
    payloadFingerprint('$.data.*'),
    payloadFingerprint('$.data[1:]', '$.data[?@]'),
    cloudEventKey(),
    cloudEventFingerprint(),
  ])
    rule({ data, attributes: {} });
  await undefined;
  console.log(JSON.parse(data).id);
`;

test.each([
  `list('[12,34]', 300_000)`,
  `list('{"b":1,"a":2}', 200_000)`,
  `list('1e999', 400_000)`,
  `list('9007199254740993', 200_000)`,
  'names(200_000)',
  `'"€' + 'a'.repeat(6e6) + '"'`,
])('a process that can parse %s can derive its keys', async (data) => {
  const args = ['--max-old-space-size=48', '--input-type=module', '-e', program(data)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout.trim()).toBe('7b1c3e4f');
});
