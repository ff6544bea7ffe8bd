import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

/**
 * Runs `openssl` to create a self-signed certificate for Google's API host names. Only a process
 * that is given the returned `file` trusts it.
 */
export async function makeCertificate(folder: string) {
  const [keyFile, file] = [join(folder, 'key.pem'), join(folder, 'certificate.pem')];
  const kind = [
    '-x509',
    '-newkey',
    'ec',
    '-pkeyopt',
    'ec_paramgen_curve:P-256',
    '-nodes',
    '-days',
    '1',
  ];
  const names = [
    '-subj',
    '/CN=pubsub-toolkit tests',
    '-addext',
    'subjectAltName=DNS:*.googleapis.com',
  ];
  await promisify(execFile)('openssl', [
    'req',
    ...kind,
    ...names,
    '-keyout',
    keyFile,
    '-out',
    file,
  ]).catch((cause: unknown) => {
    throw new Error('the TLS front needs the command openssl, of the Debian package of that name', {
      cause,
    });
  });
  return { file, key: await readFile(keyFile), cert: await readFile(file) };
}
