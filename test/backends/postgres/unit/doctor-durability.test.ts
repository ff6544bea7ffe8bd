import { expect, test } from 'vitest';
import { decidePostgres } from '../../../../src/cli/doctor/decide-postgres.ts';
import type { DatabaseHealth } from '../../../../src/shared/backends/store/inspection.ts';

const sound: DatabaseHealth = {
  server: '17.2',
  serverFault: undefined,
  role: 'shop',
  isReadOnly: false,
  hasAutovacuum: true,
  hasFsync: true,
  hasSynchronousStandby: false,
  commitsLocally: false,
  oldestTransaction: undefined,
  version: 2,
  neededVersion: 2,
  mayUseSchema: true,
  missingTables: [],
  tables: [],
};
const neon = { hasFsync: false, hasSynchronousStandby: true };

test.each([
  ['fsync is off', { hasFsync: false }, ['fsync'], []],
  ['fsync is off beside a synchronous standby', neon, [], ['fsync']],
  ['commits skip that standby', { ...neon, commitsLocally: true }, ['synchronous_commit'], []],
  ['commits are local without a standby', { commitsLocally: true }, [], []],
])('doctor judges the durability of a server on which %s', (_, health, warned, noted) => {
  const place = { schema: 'ptk', hint: '', target: 'URL' };
  const result = decidePostgres({ health: { ...sound, ...health } }, place, false);
  expect(result.findings?.map(({ what }) => what) ?? []).toEqual(warned);
  expect(result.notes?.map(({ what }) => what) ?? []).toEqual(noted);
});
