import { fstatSync } from 'node:fs';

/** Whether standard output and standard error are one file, pipe or terminal, as with `2>&1`. */
export function isOutputShared(): boolean {
  try {
    const [out, err] = [fstatSync(1, { bigint: true }), fstatSync(2, { bigint: true })];
    // On Windows, a pipe may have no inode number.
    return out.ino !== 0n && out.ino === err.ino && out.dev === err.dev;
  } catch {
    return false;
  }
}
