import { isLocal, postgresOf, shellOf } from './decide.ts';
import { decideAttention } from './decide-attention.ts';
import { decideFields } from './decide-indexes.ts';
import { decideRetryQueues } from './decide-retry-queues.ts';
import type { Checked, Facts, Finding } from './facts.ts';

/** The passed checks: resources that were read and have no finding. Empty if no read succeeded. */
export function checkedIn(facts: Facts, findings: readonly Finding[]): Checked[] {
  const { fields } = facts;
  const read = [
    ...resourcesIn(facts),
    ...checkedIndexes(facts),
    ...((fields && decideFields(fields).checked) ?? []),
  ];
  return read.filter(({ what }) => !findings.some((finding) => finding.what === what));
}

/**
 * Whether doctor found nothing, which suggests a wrong project or consumer name. Indexes are no
 * evidence on an emulator, which has the same indexes in every project.
 */
export function hasFoundNothing(facts: Facts): boolean {
  const { attention, place } = facts;
  return (
    'value' in attention &&
    resourcesIn(facts).length === 0 &&
    (isLocal(place) || attention.value.unknown.length > 0)
  );
}

function resourcesIn(facts: Facts): Checked[] {
  const { topics, subscriptions, place, attention, without, unlimitedQueues = [] } = facts;
  const applies = ({ what }: Checked) =>
    !(what === 'relay' && without.outbox) && !(what === 'streams' && without.streams);
  return [
    ...(postgresOf(facts).checked ?? []),
    ...topics.flatMap(({ name, subscriptions }) =>
      'value' in subscriptions ? [{ what: `topic ${name}`, found: 'it exists' }] : [],
    ),
    ...subscriptions.flatMap(({ name, found, registeredTopic }) => {
      if (!('value' in found && found.value)) return [];
      const state = registeredTopic === undefined ? 'its settings are compatible' : 'it exists';
      const expiry = found.value.expires ? '' : ', and it never expires';
      return [{ what: `subscription ${name}`, found: `${state}${expiry}` }];
    }),
    ...('value' in attention
      ? decideAttention(attention.value, shellOf(place)).checked.filter(applies)
      : []),
    ...unlimitedQueues.map(soundQueue),
    ...decideRetryQueues(facts).checked,
  ];
}

export const soundQueue = (queue: string): Checked => ({
  what: `queue ${queue}`,
  found: 'it is running, with unlimited attempts',
});

export const checkedIndexes = ({ indexes }: Pick<Facts, 'indexes'>): Checked[] =>
  indexes.length > 0 && indexes.every(({ isThere }) => 'value' in isThere && isThere.value)
    ? [{ what: 'composite indexes', found: `the queries of all ${indexes.length} are served` }]
    : [];
