import type { PayloadStore } from '../core/ports.ts';
import { isReadable, refuseUnreadable } from '../core/records.ts';
import { isPayload } from '../delay/payloads.ts';
import { defaultLockTimeout, type Server } from './server.ts';
import { sql } from './sql.ts';
import { hasId, newVersion } from './table.ts';
import type { Tables } from './tables.ts';

/**
 * Large bodies in the table `payloads`, each in one row. Writing different bytes under an existing
 * id replaces the payload.
 */
export function postgresPayloadStore({ run }: Server, { payloads }: Tables): PayloadStore {
  return {
    async put({ id, sha256 }, data, keepMs) {
      const write = { id, record: { v: 1, sha256, message: { data } }, keepMs } as const;
      await run(payloads.insert([write], newVersion(), 'extend', defaultLockTimeout));
    },
    async get(ref) {
      const [stored] = await payloads.read([ref.id], run);
      if (stored) refuseUnreadable(stored.record, 'the payload');
      const data = stored?.record.message?.data;
      return data && isPayload(ref, data) ? data : undefined;
    },
    async remove({ id }) {
      const [found] = await payloads.select(hasId([id]), { withBody: false });
      // A payload that a later version wrote is left to its expiry.
      if (found && isReadable(found.record))
        await run(
          payloads.remove([id], sql`t.version::text = ${found.version} AND ${defaultLockTimeout}`),
        );
    },
  };
}
