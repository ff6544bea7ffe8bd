import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Licences whose only requirement for a bundle is to include the licence text. */
const permissive = ['0BSD', 'Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'];

const preface =
  'This archive holds code of the packages below. The code is bundled without its comments, and is otherwise unmodified.';

/**
 * The copyright lines of packages that have no licence file. The notices already contain the text
 * of their licences, from other packages.
 */
const copyrights: Readonly<Record<string, string>> = {
  '@google-cloud/pubsub-api': 'Copyright Google LLC',
  '@google-cloud/tasks': 'Copyright Google LLC',
  '@redis/client':
    'Copyright (c) 2016-present Node Redis contributors\nCopyright (c) 2022-2023, Redis, inc.',
  'data-uri-to-buffer': 'Copyright (c) 2014 Nathan Rajlich',
};

/**
 * The name, version and licence of each package that contains one of these files.
 * @throws for a licence that is not known to allow bundling, and for a package without a copyright
 *   holder
 */
export function noticesOf(files: readonly string[]): string {
  const folders = new Set(
    files.flatMap((file) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []),
  );
  return `${[preface, ...[...folders].sort().map(noticeOf)].join(`\n\n${'='.repeat(80)}\n`)}\n`;
}

function noticeOf(folder: string): string {
  const read = (file: string) => readFileSync(join(folder, file), 'utf8').trim();
  const { name, version, license } = JSON.parse(read('package.json'));
  if (!permissive.includes(license))
    throw new Error(`${name} is under ${license}; only ${permissive.join(', ')} are bundled`);
  const texts = readdirSync(folder).filter((file) => /^(licen[sc]e|notice)/i.test(file));
  const title = `${name} ${version} (${license})`;
  if (texts.length > 0) return [title, ...texts.sort().map(read)].join('\n\n');
  if (!copyrights[name])
    throw new Error(
      `${name} has no file of its licence: name its copyright in tools/scripts/build-notices.ts`,
    );
  return `${title}\n\n${copyrights[name]}\n\nUnder the licence ${license}, whose text this file holds.`;
}
