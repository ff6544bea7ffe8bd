import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { savedJson } from '../../emulator/saved-json.ts';
import { textOf } from '../../shared/core/errors.ts';
import { UsageError } from './failure.ts';

/** @param path `-` for standard input */
export const readFileArgument = (path: string): Promise<Uint8Array> =>
  path === '-' ? buffer(process.stdin) : readFile(path);

/**
 * Reads the JSON file that a flag names. Accepts UTF-8, UTF-16, comments and trailing commas.
 * @param path `-` for standard input
 * @throws UsageError, which does not quote the file, because the file may hold secrets
 */
export async function readJsonArgument(flag: string, path: string): Promise<unknown> {
  try {
    return savedJson(await readFileArgument(path));
  } catch (error) {
    const source = path === '-' ? 'standard input' : path;
    throw new UsageError(`${flag}: ${source} cannot be read as JSON: ${textOf(error)}`);
  }
}
