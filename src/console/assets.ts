import { readFileSync } from 'node:fs';

type Asset = { readonly type: string; readonly body: string };

/** Strips indentation and comment lines from a script. */
const compact = (script: string): string => script.replace(/^\s*(\/\/.*\n\s*)*/gm, '');

/** The static files that every page loads. The build inlines their contents into this module. */
export const assets: Readonly<Record<string, Asset>> = {
  'look.css': {
    type: 'text/css',
    body: readFileSync(new URL('./look.css', import.meta.url), 'utf8'),
  },
  'icon.svg': {
    type: 'image/svg+xml',
    body: readFileSync(new URL('./icon.svg', import.meta.url), 'utf8'),
  },
  'script.js': {
    type: 'text/javascript',
    body: compact(readFileSync(new URL('./script.js', import.meta.url), 'utf8')),
  },
};
