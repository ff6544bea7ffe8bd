import { expect, test } from 'vitest';
import { nonEmpty, ourFiles, textOf } from './source.ts';

const files = ourFiles().filter(
  (path) => /\.(md|ts|m?js|sh|ya?ml|tf|py)$/.test(path) && !path.startsWith('test/'),
);
const pages = files.filter((path) => path.endsWith('.md'));

test('no page, example or message installs the package from the registry, which does not have it', () => {
  const fromRegistry =
    /\b((npm|pnpm|yarn) (install|i|add|dlx)|npx (-y|--yes))( [\w@/-]+)* pubsub-toolkit(?![\w-])|pubsub-toolkit@latest/;
  expect(nonEmpty(files).filter((path) => fromRegistry.test(textOf(path)))).toEqual([]);
});

test('every page links to the installation steps before it uses the installed package', () => {
  const usage = /(npx |pnpm exec |node_modules\/)pubsub-toolkit|pubsub-toolkit-\S+\.tgz/;
  const users = pages.filter((page) => page !== 'docs/install.md' && usage.test(textOf(page)));
  expect(
    nonEmpty(users).filter((page) => !textOf(page).split(usage)[0]?.includes('install.md')),
  ).toEqual([]);
});

test('the first commands of the README need only a clone', () => {
  const [, block = ''] = /```sh\n(.*?)\n```/s.exec(textOf('README.md')) ?? [];
  expect(block.replace(/ *#.*/g, '')).toBe('npm ci && npm run demo\nnpm ci && npm test');
});
