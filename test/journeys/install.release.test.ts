import { expect, test } from 'vitest';
import { installMs } from '../package/fresh-project.ts';
import { root, textOf } from '../rules/source.ts';
import { searchSize } from '../support/runner/seed.ts';
import { builtClone } from './support/folders.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

const steps = section('docs/install.md', 'Add the package to a project');

/**
 * Only `test:search` repeats `npm ci` and the build, because both have already run before this
 * test.
 */
const packInClone = searchSize({
  async usual() {
    const terminal = await openTerminal(builtClone());
    await terminal.run(steps.command('npm pack'));
    return terminal;
  },
  async search() {
    const terminal = await openTerminal();
    await terminal.run('git clone "$1" clone; cd clone', root);
    await terminal.run(steps.block('sh', 'npm pack'));
    return terminal;
  },
});

test('the installation steps provide the library, the command and the Terraform modules', {
  timeout: installMs,
  tags: searchSize({ usual: [], search: ['git-history'] }),
}, async () => {
  const { run } = await packInClone();
  await run(steps.block('sh', 'npm install'));
  expect(await run(`node --print "typeof require('pubsub-toolkit').connect"`)).toBe('function\n');
  const { version } = JSON.parse(textOf('package.json'));
  expect(await run(`${steps.inline('npx pubsub-toolkit')} --version`)).toBe(`${version}\n`);
  expect(await run(`ls ${steps.inline('/terraform')}`)).toContain('main.tf');
});
