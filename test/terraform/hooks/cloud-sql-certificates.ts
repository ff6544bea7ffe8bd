import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The self-signed certificate of an instance, which also signs those of its clients. */
export async function instanceCertificates(folder: string, commonName: string) {
  const openssl = async (flags: string) =>
    (await promisify(execFile)('openssl', flags.split(' '), { cwd: folder })).stdout;
  const cert = await openssl(
    `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=${commonName} -keyout instance.key`,
  );
  await writeFile(join(folder, 'instance.pem'), cert);
  return {
    cert,
    key: await readFile(join(folder, 'instance.key')),
    async sign(publicKey: string): Promise<string> {
      const file = `${randomUUID()}.pem`;
      await writeFile(join(folder, file), publicKey);
      return openssl(
        `x509 -new -force_pubkey ${file} -subj /CN=client -days 1 -CA instance.pem -CAkey instance.key`,
      );
    },
  };
}
