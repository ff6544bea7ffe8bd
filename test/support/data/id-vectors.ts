import { readFileSync } from 'node:fs';

const page = readFileSync(new URL('../../../docs/internals/formats.md', import.meta.url), 'utf8');
const codeIn = (cell: string): string[] =>
  [...cell.matchAll(/`([^`]+)`/g)].map(([, code = '']) => code);

/** The rows of the table of test vectors in `docs/internals/formats.md`, without its header. */
export const idVectors = [
  ...page.slice(page.indexOf('## Test vectors')).matchAll(/^\| (.+) \| (.+) \| (.+) \|$/gm),
]
  .slice(1)
  .map(([, name = '', inputs = '', result = '']) => ({
    name,
    inputs: codeIn(inputs),
    result: codeIn(result)[0],
  }));
