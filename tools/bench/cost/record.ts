import { writeFileSync } from 'node:fs';
import { recorded } from '../../../src/cli/plan/recorded.ts';
import { type CountedWay, countedIn } from '../../../src/cli/plan/ways.ts';
import { ways } from './ways.ts';

/**
 * Rewrites the cost table of `pubsub-toolkit plan`, with one row per configuration and arrival
 * pattern. Configurations that this run did not count keep their rows.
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
