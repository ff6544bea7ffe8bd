import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { installed } from './installed.ts';

let folder: string;
let own: string;
let entries: string[];
beforeAll(() => {
  folder = installed('newest');
  own = join(folder, 'node_modules/pubsub-toolkit');
  const { exports } = JSON.parse(readFileSync(join(own, 'package.json'), 'utf8'));
  entries = Object.keys(exports).map((entry) => join('pubsub-toolkit', entry));
});

function run(code: string, ...args: string[]) {
  writeFileSync(join(folder, 'program.mjs'), code);
  return spawnSync(process.execPath, [...args, 'program.mjs'], { cwd: folder, encoding: 'utf8' });
}

test('the package includes the manual, without the internals', () => {
  const paths = ['docs/upgrading.md', 'docs/reference/formats.md', 'docs/internals'];
  expect(paths.map((path) => existsSync(join(own, path)))).toEqual([true, true, false]);
});

test('the archives that terraform/ deploys are where it looks for them', () => {
  const places = [
    ...readFileSync(join(own, 'terraform/main.tf'), 'utf8').matchAll(
      /\$\{path\.module\}\/([^"]+\.zip)"/g,
    ),
  ];
  expect(
    places.map(([, place = '']) => [place, existsSync(join(own, 'terraform', place))]),
  ).toEqual([
    ['../dist/deploy/functions.zip', true],
    ['../dist/deploy/appengine.zip', true],
  ]);
});

test('importing the package loads four files of its own at most, no other package, and no HTTP', () => {
  const { stdout, stderr } = run(`
    import { registerHooks } from 'node:module';
    const files = [];
    registerHooks({ load: (url, context, next) => (files.push(url), next(url, context)) });
    await import('pubsub-toolkit');
    console.log(JSON.stringify({ files, built: process.moduleLoadList.filter((name) => /^NativeModule (http|https|http2|crypto)$/.test(name)) }));
  `);
  const { files, built } = JSON.parse(stdout || JSON.stringify({ files: [stderr] }));
  const isOwn = (url: string) => url.includes('/node_modules/pubsub-toolkit/dist/');
  expect(files.filter((url: string) => !isOwn(url))).toEqual(['node:async_hooks']);
  expect(files.filter(isOwn).length).toBeLessThanOrEqual(4);
  expect(built).toEqual([]);
});

test('on an unsupported Node version, every entry point names the required version', () => {
  const { stdout } = run(
    `
    import { createRequire } from 'node:module';
    const require = createRequire(import.meta.url);
    const told = new Set();
    for (const entry of ${JSON.stringify(entries)}) {
      await import(entry).then(() => told.add(entry), ({ message }) => told.add(message));
      try { require(entry); told.add(entry); } catch ({ message }) { told.add(message); }
    }
    console.log([...told].join());
  `,
    '--import',
    `data:text/javascript,Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '24.21.0' } })`,
  );
  expect(entries).toHaveLength(20);
  expect(stdout.trim()).toBe('pubsub-toolkit needs Node.js 26 or later, and this is 24.21.0');
});

test('with source maps a stack names the file and line of the source', () => {
  const { stderr } = run(
    `import { createDedup } from 'pubsub-toolkit'; createDedup({});`,
    '--enable-source-maps',
  );
  expect(stderr).toMatch(/at createDedup \(.*\/src\/low-level\/dedup\.ts:\d+:\d+\)/);
});
