import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { invalid, textOf } from '../../core/errors.ts';

const begin = '-----BEGIN CERTIFICATE-----';

/**
 * The certificates of `REDIS_CA_FILE`. Each is checked here, because TLS ignores a damaged one, and
 * then blames the server's certificate.
 * @throws INVALID_SETTINGS
 */
export async function readCaFile(path: string): Promise<string[]> {
  const { legacyHookDecode } = await import('@exodus/bytes/encoding-lite.js');
  try {
    const [, ...blocks] = legacyHookDecode(readFileSync(path)).split(begin);
    if (blocks.length === 0) throw new Error('it holds no certificate');
    return blocks.map((block) => new X509Certificate(begin + block).toString());
  } catch (error) {
    throw invalid(
      `REDIS_CA_FILE is "${path}", which cannot be read: ${textOf(error)}; it must be a PEM file, with ${begin}, in UTF-8 or with a byte order mark`,
    );
  }
}
