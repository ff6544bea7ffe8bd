import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const at = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url));

/** The pages of the web console that the docs show. */
export const pictured = [
  'overview',
  'dead-letters',
  'stream',
  'message',
  'delayed',
  'once',
] as const;
export type Pictured = (typeof pictured)[number];

export const pictureOf = (page: Pictured): string => at(`docs/images/console-${page}.png`);
/** The file that records the source digest of each screenshot. */
export const pictureSources: string = at('docs/images/console.json');

/** The source files that all pages share. */
const common = ['look.css', 'layout.ts', 'view/parts.ts'];

const files: Readonly<Record<Pictured, readonly string[]>> = {
  overview: [
    'overview',
    'overview-groups',
    'subscriptions',
    '../view/activity',
    '../view/group-card',
  ],
  'dead-letters': ['letters-overview'],
  stream: ['stream'],
  message: ['message'],
  delayed: ['delayed'],
  once: ['failures'],
};

/**
 * The digest of a page's source. A screenshot that was taken with another digest is out of date.
 */
export function sourceOf(page: Pictured): string {
  const digest = createHash('sha256');
  for (const file of [...common, ...files[page].map((name) => `pages/${name}.ts`)])
    digest.update(readFileSync(at(`src/console/${file}`)));
  return digest.digest('hex');
}
