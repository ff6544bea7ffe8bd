import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';

const root = fileURLToPath(new URL('../../../', import.meta.url));

describe('npm run build', () => {
  const digestsOf = (dist: string) =>
    ['functions.zip', 'appengine.zip'].map((file) =>
      createHash('sha256')
        .update(readFileSync(join(dist, 'deploy', file)))
        .digest('hex'),
    );

  test('is reproducible, and does not replace the output folder', () => {
    const again = mkdtempSync(`${root}.dist-again-`);
    onTestFinished(() => rmSync(again, { recursive: true }));
    cpSync(`${root}dist`, again, { recursive: true });
    const { ino } = statSync(again);
    execFileSync(process.execPath, [`${root}tools/scripts/build.ts`, again], {
      env: { ...process.env, TZ: 'Asia/Tokyo' },
    });
    expect(digestsOf(again)).toEqual(digestsOf(`${root}dist`));
    expect(statSync(again).ino).toBe(ino);
  });
});
