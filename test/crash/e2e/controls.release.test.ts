import { expect, test } from 'vitest';
import { controls } from '../controls.ts';
import { postgresProtections } from '../protections.ts';
import { crashFigures, sound, timeout } from '../support/crash-test.ts';

test('the crash driver finds each planted Postgres bug and each mistake of an application', {
  timeout,
}, async () => {
  expect(await crashFigures('postgres-faults', '--planted')).toMatchObject({
    ...sound,
    controlsCaught: Object.keys(controls).length + postgresProtections.length,
  });
});
