import type { FieldSetting } from '../../shared/backends/google/admin.ts';
import { migrateCommand } from '../../shared/core/migrate-command.ts';
import type { CheckResult, Fields, Finding, Index } from './facts.ts';
import { passed, skipped } from './results.ts';

const what = 'TTL and exemptions';

export const unenforced = 'the emulator has no index definitions, and needs none';

const mostNamed = 3;

/** One finding for all subjects with the same fault, because one command fixes them all. */
function findingOf(level: Finding['level'], subjects: readonly string[], why: string): Finding[] {
  if (subjects.length === 0) return [];
  const more = subjects.length > mostNamed ? [`and ${subjects.length - mostNamed} more`] : [];
  const named = [...subjects.slice(0, mostNamed), ...more];
  return [{ level, what: named.join('; '), why, command: migrateCommand }];
}

export function decideIndexes(indexes: readonly Index[]): CheckResult {
  const whatOf = ({ collection, fields }: Index) =>
    `index of ${collection} by ${fields.join(', ')}`;
  const missing = indexes.filter(({ isThere }) => 'value' in isThere && !isThere.value);
  return {
    findings: findingOf(
      'error',
      missing.map(whatOf),
      'missing or still being built, so queries fail',
    ),
    notChecked: indexes.flatMap((index) =>
      'unchecked' in index.isThere ? [{ what: whatOf(index), why: index.isThere.unchecked }] : [],
    ),
  };
}

/**
 * Compares the TTL policies, index exemptions and single-field indexes of a database with the
 * shipped ones.
 */
export function decideFields({ wanted, found }: Fields): CheckResult {
  if ('unchecked' in found) return skipped(what, found.unchecked);
  const settingOf = (collection: string, field: string) =>
    found.value.find((one) => one.collection === collection && one.field === field);
  const lacksTtl = ({ collection, field, hasTtl }: FieldSetting) =>
    hasTtl && !settingOf(collection, field)?.hasTtl;
  const lacksIndex = ({ collection, field, orders = [] }: FieldSetting) => {
    const present = settingOf(collection, field)?.orders ?? settingOf(collection, '*')?.orders;
    return present !== undefined && orders.some((order) => !present.includes(order));
  };
  const lacksExemption = ({ collection, field }: FieldSetting) =>
    field === '*' && settingOf(collection, field)?.orders?.length !== 0;
  const findings = [
    ...findingOf(
      'warning',
      wanted.filter(lacksTtl).map((one) => `TTL policy of ${one.collection} on ${one.field}`),
      'missing or in need of repair, so expired documents stay',
    ),
    ...findingOf(
      'error',
      wanted.filter(lacksIndex).map((one) => `index of ${one.collection} by ${one.field}`),
      'the field is exempt from indexing, so queries fail',
    ),
    ...findingOf(
      'warning',
      wanted.filter(lacksExemption).map((one) => `index exemption of ${one.collection}`),
      'missing, so every field is indexed, and an index on a timestamp limits a collection to about 500 writes a second',
    ),
  ];
  const policies = wanted.filter(({ hasTtl }) => hasTtl).length;
  const collections = new Set(wanted.map(({ collection }) => collection));
  const sound = `${policies} TTL policies, and the exemptions of ${collections.size} collections`;
  return findings.length > 0 ? { findings } : passed(what, sound);
}
