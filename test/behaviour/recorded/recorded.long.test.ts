import { afterAll, beforeAll, expect, test } from 'vitest';
import { openFirestore, openPostgres, type TestDatabase } from './databases.ts';
import { rareCases } from './rare-scenarios.ts';
import { modes, type Scenario, scenariosOf } from './scenarios.ts';
import { openStage } from './stage.ts';
import type { Mode } from './worker.ts';

// How to read the recorded files: `@5s` is a point in time, and A and B are workers. An indented
// line is a store call, with its eventual result after `->`. `~s` is the key of the record with the
// consumer's position in the stream, and `#1` stands for a hash. `run` marks a record that has a
// run id.

let firestore: TestDatabase;
let postgres: TestDatabase;
beforeAll(async () => {
  firestore = await openFirestore();
  postgres = await openPostgres();
});
afterAll(() => Promise.all([firestore.close(), postgres.close()]));

async function record(database: TestDatabase, mode: Mode, scenario: Scenario) {
  const stage = await openStage(database, mode, scenario);
  try {
    for (const step of scenario.steps) await step(stage);
    return stage.recording();
  } finally {
    await stage.killWorkers();
  }
}

const nameOf = ({ transport, handler, hasStream }: Mode) =>
  `${transport}-${handler}${hasStream ? '-stream' : ''}`;

function testRecording(name: string, mode: Mode, scenarios: readonly Scenario[]): void {
  test(`${name} makes the recorded store calls and gives the recorded verdicts`, async () => {
    const lines: string[] = [];
    for (const scenario of scenarios) {
      const onFirestore = await record(firestore, mode, scenario);
      lines.push(`## ${scenario.title}`, `Firestore: ${onFirestore.totals}`, onFirestore.events);
      const { totals, events } = await record(postgres, mode, scenario);
      const isSame = events === onFirestore.events;
      lines.push(`Postgres: ${totals}`, isSame ? 'the same events' : events, '');
    }
    await expect(lines.join('\n')).toMatchFileSnapshot(`recordings/${name}.txt`);
  });
}

for (const mode of modes) testRecording(nameOf(mode), mode, scenariosOf(mode));

for (const { name, modes, scenarios } of rareCases)
  for (const mode of modes) testRecording(`rare/${name}-${nameOf(mode)}`, mode, scenarios);
