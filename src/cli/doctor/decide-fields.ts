import type { FieldSetting } from '../../shared/google/admin.ts';
import type { Fields, Finding, Outcome, Place } from './facts.ts';
import { fixesFor } from './fixes.ts';

const what = 'TTL and exemptions';

export const unenforced = 'the emulator has no index definitions, and needs none';

/**
 * Compares the TTL policies, index exemptions and single-field indexes of a database with the
 * shipped ones.
 */
export function decideFields({ wanted, found }: Fields, place: Place): Outcome {
  if ('unchecked' in found) return { notChecked: [{ what, why: found.unchecked }] };
  const collections = [...new Set(wanted.map(({ collection }) => collection))];
  const findings = collections.flatMap((name) => {
    const of = (settings: readonly FieldSetting[]) =>
      settings.filter(({ collection }) => collection === name);
    return collectionFindings(name, of(wanted), of(found.value), place);
  });
  const policies = wanted.filter(({ hasTtl }) => hasTtl).length;
  const sound = {
    what,
    found: `${policies} TTL policies, and the exemptions of ${collections.length} collections`,
  };
  return findings.length > 0 ? { findings } : { checked: [sound] };
}

function collectionFindings(
  collection: string,
  wanted: readonly FieldSetting[],
  found: readonly FieldSetting[],
  place: Place,
): Finding[] {
  const fixes = fixesFor(place);
  const settingOf = (name: string) => found.find(({ field }) => field === name);
  const inherited = settingOf('*')?.orders;
  const lacks = ({ field, orders = [] }: FieldSetting, fallback: readonly string[] | undefined) => {
    const present = settingOf(field)?.orders ?? fallback;
    return present !== undefined && orders.some((order) => !present.includes(order));
  };
  const index = ({ field, orders = [] }: FieldSetting) =>
    fixes.indexField(collection, field, orders);
  const findings = wanted
    .filter(({ field, hasTtl }) => hasTtl && !settingOf(field)?.hasTtl)
    .map(
      ({ field }): Finding => ({
        level: 'warning',
        what: `TTL policy of ${collection} on ${field}`,
        why: 'it is missing or needs repair, so expired documents stay',
        command: fixes.enableTtl(collection, field),
      }),
    );
  for (const one of wanted.filter((setting) => lacks(setting, inherited)))
    findings.push({
      level: 'error',
      what: `index of ${collection} by ${one.field}`,
      why: 'the field is exempt from indexing, and queries fail without it',
      command: index(one),
    });
  if (inherited?.length !== 0 && wanted.some(({ field }) => field === '*'))
    findings.push({
      level: 'warning',
      what: `index exemption of ${collection}`,
      why: 'it is missing, so every field is indexed, and an index on a timestamp limits the collection to about 500 writes a second',
      // The fields that are queried get their own indexes before the automatic ones go.
      command: [
        ...wanted.filter((setting) => lacks(setting, [])).map(index),
        fixes.indexField(collection, '*', []),
      ].join(' && '),
    });
  return findings;
}
