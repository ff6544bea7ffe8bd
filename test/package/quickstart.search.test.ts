import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { quickstart } from '../examples/quickstart.ts';
import { freshProject, installMs } from './fresh-project.ts';
import { root } from './installed.ts';

const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

// npm clones the last commit, installs its development dependencies and builds it.
test('the quickstart runs after npm install of a git URL', {
  timeout: installMs,
  tags: 'git-history',
}, async () => {
  const { folder, run, remove } = freshProject();
  onTestFinished(remove);
  await run(['npm', 'install', '--no-audit', '--no-fund', `git+${pathToFileURL(root)}`]);
  copyFileSync(join(root, 'examples/quickstart.mjs'), join(folder, 'quickstart.mjs'));

  const printed = await run(['node', 'quickstart.mjs']);
  expect(printed.trim().split('\n').sort()).toEqual(quickstart.output.flat().sort());
  expect(await run(['node_modules/.bin/pubsub-toolkit', '--version'])).toBe(`${version}\n`);
});
