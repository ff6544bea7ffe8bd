import { coordinationIds } from '../../core/coordination.ts';
import type { Revised, Stored } from '../../core/ports.ts';
import { rereadMs } from '../../fifo/directives/decide.ts';
import type { Store } from '../store/store.ts';
import { notifyingRecordStore } from './records.ts';
import type { Server } from './server.ts';
import { sql } from './sql.ts';
import { hasId } from './table.ts';
import type { Tables } from './tables.ts';

/** The table `relays`. Writing an alert or a directive notifies all processes. */
export function postgresRelays(
  server: Server,
  { relays }: Tables,
): Pick<Store<unknown>, 'relayLeases' | 'watchRelayLease'> {
  const relayLeases = notifyingRecordStore(
    server,
    relays,
    (record) => ('alert' in record && record.alert !== undefined) || 'subscriptions' in record,
  );
  return {
    relayLeases,
    watchRelayLease(key, onNext, onError) {
      const version = sql`(SELECT t.version FROM ${relays.name} t WHERE ${hasId([key])})`;
      let known: Stored<Revised> | undefined;
      const read = async () => {
        const { values } = await server.poll(version);
        if ((values[0] ?? undefined) !== known?.version) known = await relayLeases.get(key);
        return known?.record;
      };
      const rules = key === coordinationIds.directives ? { longestPollMs: rereadMs } : {};
      return server.changes.watch(relays.tableName, read, onNext, onError, rules);
    },
  };
}
