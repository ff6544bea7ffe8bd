import { readFileSync } from 'node:fs';
import type { CountedWay } from './ways.ts';

/** What `npm run bench -- cost --record` counted. */
export const recorded: readonly CountedWay[] = JSON.parse(
  readFileSync(new URL('./counts.json', import.meta.url), 'utf8'),
);
