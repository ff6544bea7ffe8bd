import { decideFields } from './decide-fields.ts';
import { decidePostgres } from './decide-postgres.ts';
import type { Checked, Facts, Finding } from './facts.ts';

/** What was read from the services and has no finding. It is empty if every call was refused. */
export function checkedIn(facts: Facts, findings: readonly Finding[]): Checked[] {
  const { topics, subscriptions, fields, place, postgres, outbox, blocked, delay, unlimitedQueues = [] } = facts;
  const read: Checked[] = [
    ...((postgres && place.postgres && decidePostgres(postgres, place.postgres).checked) ?? []),
    ...topics.flatMap(({ name, subscriptions }) => ('value' in subscriptions ? [{ what: `topic ${name}`, found: 'it exists' }] : [])),
    ...subscriptions.flatMap(({ name, found }) =>
      'value' in found && found.value
        ? [{ what: `subscription ${name}`, found: `its settings fit${found.value.expires ? '' : ', and it never expires'}` }]
        : [],
    ),
    ...checkedIndexes(facts),
    ...((fields && decideFields(fields, place).checked) ?? []),
    ...('value' in outbox ? [{ what: 'relay', found: 'no message of the outbox is overdue' }] : []),
    ...('value' in blocked && blocked.value.length === 0 ? [{ what: 'streams', found: 'none is blocked' }] : []),
    ...(postgres && 'value' in delay && delay.value.ledger.overdue === 0 ? [{ what: 'delayed messages', found: 'none is overdue' }] : []),
    ...unlimitedQueues.map(soundQueue),
  ];
  return read.filter(({ what }) => !findings.some((finding) => finding.what === what));
}

export const soundQueue = (queue: string): Checked => ({ what: `queue ${queue}`, found: 'it is running, with unlimited attempts' });

export const checkedIndexes = ({ indexes }: Pick<Facts, 'indexes'>): Checked[] =>
  indexes.length > 0 && indexes.every(({ isThere }) => 'value' in isThere && isThere.value)
    ? [{ what: 'composite indexes', found: `the queries of all ${indexes.length} are served` }]
    : [];
