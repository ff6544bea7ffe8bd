import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const at = (path: string) => fileURLToPath(new URL(`../${path}`, import.meta.url));

/** The pages of the web console that `docs/operate.md` shows. */
export const pictured = ['stream', 'message', 'delayed', 'once'] as const;
export type Pictured = (typeof pictured)[number];

export const pictureOf = (page: Pictured): string => at(`docs/images/console-${page}.png`);
/** Of what source each picture was made. */
export const pictureSources: string = at('docs/images/console.json');

/** What every page is made of. */
const common = ['look.css', 'layout.ts', 'view/parts.ts'];

/** The digest of a page's source: a picture that was made of another one is out of date. */
export function sourceOf(page: Pictured): string {
  const digest = createHash('sha256');
  for (const file of [...common, `pages/${page}.ts`]) digest.update(readFileSync(at(`src/console/${file}`)));
  return digest.digest('hex');
}
