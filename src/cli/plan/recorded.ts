import { readFileSync } from 'node:fs';
import type { CountedWay } from './ways.ts';

/** The operations per message that `npm run bench -- cost --record` measured. */
export const recorded: readonly CountedWay[] = JSON.parse(
  readFileSync(new URL('./counts.json', import.meta.url), 'utf8'),
);
