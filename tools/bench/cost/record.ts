import { writeFileSync } from 'node:fs';
import { recorded } from '../../../src/cli/plan/recorded.ts';
import { type CountedWay, countedIn } from '../../../src/cli/plan/ways.ts';
import { ways } from './ways.ts';

/**
 * Rewrites the table of `pubsub-toolkit plan`, a line for each way and arrival. Ways that were not
 * counted now keep their rows.
 */
export function record(counted: readonly CountedWay[]): void {
  const rows = ways
    .flatMap((way) => countedIn([...counted, ...recorded], way) ?? [])
    .map(({ way, arrivals }) => {
      const lines = Object.entries(arrivals).map(
        ([arrival, counts]) => `  "${arrival}":${JSON.stringify(counts)}`,
      );
      return `{"way":${JSON.stringify(way)},"arrivals":{\n${lines.join(',\n')}\n}}`;
    });
  writeFileSync(
    new URL('../../../src/cli/plan/counts.json', import.meta.url),
    `[\n${rows.join(',\n')}\n]\n`,
  );
}
