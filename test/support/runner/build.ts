import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { isBuildCurrent } from '../../../tools/scripts/build-inputs.ts';

const root = join(import.meta.dirname, '../../..');

/** Builds `dist/` unless it is current: `npm ci` has usually built it already. */
export default function setup(): void {
  if (!isBuildCurrent(root))
    execFileSync(process.execPath, [join(root, 'tools/scripts/build.ts')], { stdio: 'inherit' });
}
