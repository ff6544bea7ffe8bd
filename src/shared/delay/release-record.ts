import { hash } from '../core/message.ts';
import type { RecordStore, Revised } from '../core/ports.ts';

/**
 * An App Engine service and a queue whose tasks it releases. `service` is empty for the default
 * service.
 */
export type ReleaseAddress = { readonly queue: string; readonly service: string };

/**
 * Records that a deployed release service reads the database that holds this record, or that a delay
 * function reads a topic (**wire**).
 */
export type ReleaseRecord = Revised & { readonly v: 1 } & (
    | ReleaseAddress
    | { readonly topic: string }
  );

const keyOf = ({ queue, service }: ReleaseAddress): string =>
  hash(`${queue} ${service || 'default'}`);

/** @throws STORE_UNAVAILABLE */
export const isReleaseRecorded = async (
  store: RecordStore<ReleaseRecord>,
  address: ReleaseAddress,
): Promise<boolean> => (await store.get(keyOf(address))) !== undefined;

/** Any number of instances may call this at once. @throws STORE_UNAVAILABLE */
export async function recordRelease(
  store: RecordStore<ReleaseRecord>,
  address: ReleaseAddress,
): Promise<void> {
  if (!(await isReleaseRecorded(store, address)))
    await store.put(keyOf(address), { v: 1, rev: 1, runId: '', ...address }, 'absent', 'forever');
}
