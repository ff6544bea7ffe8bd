import { expect, test } from 'vitest';
import { installMs } from '../package/fresh-project.ts';
import { textOf } from '../rules/source.ts';
import { builtClone } from './support/folders.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

const { version, engines } = JSON.parse(textOf('package.json'));
const oldestNode = `${engines.node.replace('>=', '')}.0.0`;

test(`the README's quickstart installs and runs on Node.js ${oldestNode}`, {
  timeout: installMs,
}, async () => {
  const quickstart = section('README.md', 'Quickstart');
  const { run, save } = await openTerminal(builtClone());
  await run(quickstart.block('sh'));
  await run(`npm install node@${oldestNode}`);
  await run('PATH="$PWD/node_modules/.bin:$PATH"');
  expect(await run('node --version')).toBe(`v${oldestNode}\n`);

  await save('quickstart.mjs', quickstart.block('js'));
  expect(await run(quickstart.inline('node quickstart.mjs'))).toBe(`${quickstart.block('text')}\n`);
  expect(await run('npx pubsub-toolkit --version')).toBe(`${version}\n`);
});
