import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from './installed.ts';
import { emptyFolder, run } from './toolchain.ts';

/**
 * Uses the package's real npm scripts, except for `build`, which here only writes a file. The real
 * build would need the npm registry.
 */
test('npm builds in a checkout, for an archive and for a git URL, and runs no script where either is installed', async () => {
  const { name, version, scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const checkout = emptyFolder();
  const manifest = {
    name,
    version,
    files: ['built'],
    scripts: { ...scripts, build: 'echo > built' },
  };
  writeFileSync(join(checkout, 'package.json'), JSON.stringify(manifest));
  const npm = (cwd: string, ...args: string[]) =>
    run(cwd, ['npm', ...args, '--offline', '--no-audit', '--no-fund', '--foreground-scripts']);
  const isBuiltBy = async (...args: string[]) => {
    rmSync(join(checkout, 'built'), { force: true });
    await npm(checkout, ...args);
    return existsSync(join(checkout, 'built'));
  };
  const git =
    'git init -q && git add package.json && git -c user.name=test -c user.email=test@example.com commit -qm test';
  await run(checkout, ['sh', '-c', git]);
  expect([await isBuiltBy('install'), await isBuiltBy('ci'), await isBuiltBy('pack')]).toEqual([
    true,
    true,
    true,
  ]);

  for (const source of [join(checkout, `${name}-${version}.tgz`), `git+file://${checkout}`]) {
    const app = emptyFolder();
    writeFileSync(join(app, 'package.json'), '{}');
    const { stdout, stderr } = await npm(app, 'install', source);
    expect(`${stdout}${stderr}`).not.toMatch(/script|npm run build/);
    expect(existsSync(join(app, 'node_modules', name, 'built'))).toBe(true);
  }
});
