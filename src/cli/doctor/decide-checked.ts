import { decideAttention } from '../diagnosis/decide.ts';
import { isLocal, shellOf } from './decide.ts';
import { decideFields } from './decide-fields.ts';
import { decidePostgres } from './decide-postgres.ts';
import type { Checked, Facts, Finding } from './facts.ts';

/** What was read and has no finding. It is empty if every call was refused, or if the project holds nothing of the toolkit. */
export function checkedIn(facts: Facts, findings: readonly Finding[]): Checked[] {
  const { topics, subscriptions, fields, place, postgres, attention, without, unlimitedQueues = [] } = facts;
  const applies = ({ what }: Checked) => !(what === 'relay' && without.outbox) && !(what === 'streams' && without.streams);
  const own: Checked[] = [
    ...((postgres && place.postgres && decidePostgres(postgres, place.postgres, isLocal(place)).checked) ?? []),
    ...topics.flatMap(({ name, subscriptions }) => ('value' in subscriptions ? [{ what: `topic ${name}`, found: 'it exists' }] : [])),
    ...subscriptions.flatMap(({ name, found, registeredTopic }) => {
      if (!('value' in found && found.value)) return [];
      const state = registeredTopic === undefined ? 'its settings fit' : 'it exists';
      return [{ what: `subscription ${name}`, found: `${state}${found.value.expires ? '' : ', and it never expires'}` }];
    }),
    ...('value' in attention ? decideAttention(attention.value, shellOf(place)).checked.filter(applies) : []),
    ...unlimitedQueues.map(soundQueue),
  ];
  // An emulator serves the toolkit's queries in any project, so that does not show that this is the right one.
  if (own.length === 0 && 'value' in attention) return [];
  const read = [...own, ...checkedIndexes(facts), ...((fields && decideFields(fields, place).checked) ?? [])];
  return read.filter(({ what }) => !findings.some((finding) => finding.what === what));
}

export const soundQueue = (queue: string): Checked => ({ what: `queue ${queue}`, found: 'it is running, with unlimited attempts' });

export const checkedIndexes = ({ indexes }: Pick<Facts, 'indexes'>): Checked[] =>
  indexes.length > 0 && indexes.every(({ isThere }) => 'value' in isThere && isThere.value)
    ? [{ what: 'composite indexes', found: `the queries of all ${indexes.length} are served` }]
    : [];
