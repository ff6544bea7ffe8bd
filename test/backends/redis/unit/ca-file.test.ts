import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as tls from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { readCaFile } from '../../../../src/shared/backends/redis/ca-file.ts';

const pem = (name: string) =>
  readFileSync(new URL(`../../../support/servers/redis-tls/${name}.pem`, import.meta.url), 'utf8');
const folder = mkdtempSync(join(tmpdir(), 'ptk-ca-'));
const file = join(folder, 'ca.pem');
const server = tls.createServer({ cert: pem('server'), key: pem('server-key') }, (socket) =>
  socket.end(),
);
beforeAll(() => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve)));
afterAll(() => {
  server.close();
  rmSync(folder, { recursive: true });
});

/** Whether a TLS client that trusts only this CA accepts the server's certificate. */
function trusts(ca: string[]): Promise<boolean> {
  const { port } = server.address() as AddressInfo;
  return new Promise((resolve, reject) => {
    const socket = tls.connect(
      {
        port,
        host: '127.0.0.1',
        ca,
        rejectUnauthorized: false,
        checkServerIdentity: () => undefined,
      },
      () => {
        resolve(socket.authorized);
        socket.destroy();
      },
    );
    socket.once('error', reject);
  });
}

describe('REDIS_CA_FILE', () => {
  test.each([
    ['as it was downloaded', Buffer.from(pem('ca'))],
    ['with a byte order mark', Buffer.from(`\ufeff${pem('ca')}`)],
    [
      'as PowerShell writes it',
      Buffer.from(`\ufeff${pem('ca').replaceAll('\n', '\r\n')}`, 'utf16le'),
    ],
    ['in UTF-16 of the other byte order', Buffer.from(`\ufeff${pem('ca')}`, 'utf16le').swap16()],
    [
      'behind another certificate and a remark',
      Buffer.from(`${pem('address')}# Zertifikat für Redis\n${pem('ca')}`),
    ],
  ])('is trusted %s', async (_, bytes) => {
    writeFileSync(file, bytes);
    expect(await trusts(await readCaFile(file))).toBe(true);
  });

  test('with an unrelated certificate does not trust the server', async () => {
    writeFileSync(file, pem('address'));
    expect(await trusts(await readCaFile(file))).toBe(false);
  });

  test.each([
    ['a key', Buffer.from(pem('server-key'))],
    ['a certificate in DER', Buffer.from(pem('ca').replace(/-----.*-----/g, ''), 'base64')],
    ['nothing', Buffer.of()],
    ['UTF-16 without a byte order mark', Buffer.from(pem('ca'), 'utf16le')],
  ])('that holds %s is rejected, naming the file', async (_, bytes) => {
    writeFileSync(file, bytes);
    const message = `REDIS_CA_FILE is "${file}", which cannot be read: it holds no certificate; it must be a PEM file, with -----BEGIN CERTIFICATE-----, in UTF-8 or with a byte order mark`;
    await expect(readCaFile(file)).rejects.toMatchObject({ code: 'INVALID_SETTINGS', message });
  });

  test.each([
    ['lacks a line', pem('ca').replace(/\n.*\n/, '\n')],
    ['has \\n for its line breaks', pem('ca').replaceAll('\n', '\\n')],
    ['follows a sound one, and is cut off', pem('address') + pem('ca').slice(0, 200)],
  ])('whose certificate %s is rejected, naming the file', async (_, text) => {
    writeFileSync(file, text);
    await expect(readCaFile(file)).rejects.toThrow(
      `REDIS_CA_FILE is "${file}", which cannot be read: `,
    );
  });

  test('that does not exist is rejected, naming the file', async () => {
    const none = join(folder, 'none.pem');
    await expect(readCaFile(none)).rejects.toThrow(
      `REDIS_CA_FILE is "${none}", which cannot be read: ENOENT`,
    );
  });
});
