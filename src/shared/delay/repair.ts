import { errorCodeOf, type Failure, textOf } from '../core/errors.ts';
import { warnOfIgnored } from '../core/ignored-members.ts';
import { readOptions } from '../core/options.ts';
import type { PayloadStore, QueueState } from '../core/ports.ts';
import { timed } from '../core/time.ts';
import { awaitsTask } from './decide.ts';
import { type DelayServices, getEntry, type QueueChoice, rearm, taskNamesOf } from './entries.ts';
import { type DelayState, type Listed, pagesOf, readable, releaseFailureIn } from './ledger.ts';
import { delayOptions } from './options.ts';
import { keepLonger, keepMsUntil, timedPayloads } from './payloads.ts';

export type RepairParts = Pick<DelayServices, 'ledger' | 'scheduler' | 'queues' | 'system' | 'options'> &
  QueueChoice & {
    /** Keeps the payloads of entries that get a task again for as long as that task may be tried. */
    readonly payloads?: PayloadStore;
  };

export type Repaired = {
  readonly queues: readonly { readonly queue: string; readonly state: QueueState }[];
  /** Entries that were looked at. */
  readonly checked: number;
  /** Entries whose task was gone, and which have one again. */
  readonly rearmed: number;
  /** Entries that are overdue though their task is there: a queue that is paused or behind. */
  readonly overdue: number;
  /** Entries without a task that were left alone, as their writer may still make it; a repair a minute later can tell. */
  readonly tooNew: number;
  /** Entries that could not be looked up or get a task. */
  readonly failed: number;
  /** Why the last of them could not. */
  readonly failure?: string;
  /** The first 100 of them. */
  readonly failures?: readonly { readonly id: string; readonly reason: string }[];
  /** Entries whose last attempt to release them failed. A new task does not help: the cause must be fixed. */
  readonly failing?: number;
  /** The first 100 of them. */
  readonly failingReleases?: readonly { readonly id: string; readonly target: string; readonly failure: Failure }[];
};

const mostListed = 100;

/** An entry that was written so lately may still get its task from its writer, and a message that is late by so much is not reported. */
const graceMs = 60_000;

/**
 * Gives every entry of the ledger whose task is gone a task again, under a new name (protocol 5.6): after a queue was purged or deleted, or a
 * publisher died between entry and task. May run beside everything else, and twice.
 * @returns a function that @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
 * @example
 * const repair = createRepair({ ledger, scheduler, queues: [queue], system });
 * const { rearmed, failed } = await repair();
 */
export function createRepair(parts: RepairParts): () => Promise<Repaired> {
  warnOfIgnored('createRepair', parts);
  const { scheduler, queues, system } = parts;
  const { storeTimeoutMs } = readOptions(delayOptions, parts.options);
  const entryParts = { ...parts, storeTimeoutMs };
  const ledger = timed(parts.ledger, system.clock, storeTimeoutMs);
  const payloads = parts.payloads && timedPayloads(parts.payloads, system, storeTimeoutMs);

  const repaired = async ({ stored }: Listed): Promise<'rearmed' | 'overdue' | 'tooNew' | undefined> => {
    const { id, dueAtMs } = readable(stored);
    for (const name of taskNamesOf(stored.record, stored.nowMs))
      if (await scheduler.exists(name)) return dueAtMs < stored.nowMs - graceMs ? 'overdue' : undefined;
    // A task that was gone a moment ago may have done its work since: then the write is refused.
    if (awaitsTask(stored, graceMs)) {
      const { payload } = stored.record;
      if (payload && payloads)
        await keepLonger(payloads, payload, keepMsUntil(dueAtMs, stored.nowMs)).catch((error: unknown) => {
          // The release makes a dead letter of what has no payload any more.
          if (errorCodeOf(error) !== 'PAYLOAD_MISSING') throw error;
        });
      return (await rearm(entryParts, stored)) ? 'rearmed' : undefined;
    }
    // An entry that was listed may have been published or replaced since.
    return (await getEntry(entryParts, id))?.version === stored.version ? 'tooNew' : undefined;
  };

  return async () => {
    const states = await Promise.all(queues.map(async (queue) => ({ queue, state: await scheduler.stateOf(queue) })));
    const counts = { checked: 0, rearmed: 0, overdue: 0, tooNew: 0, failed: 0 };
    let failure: string | undefined;
    let failing = 0;
    const failures: { id: string; reason: string }[] = [];
    const failingReleases: { id: string; target: string; failure: Failure }[] = [];
    const count = async (entry: Listed) => {
      counts.checked += 1;
      const { id = entry.key, target } = entry.stored.record;
      const ofRelease = releaseFailureIn(entry.stored.record).failure;
      if (ofRelease && ++failing <= mostListed) failingReleases.push({ id, target, failure: ofRelease });
      try {
        const outcome = await repaired(entry);
        if (outcome) counts[outcome] += 1;
      } catch (error) {
        if (errorCodeOf(error) === undefined) throw error;
        counts.failed += 1;
        failure = textOf(error);
        if (counts.failed <= mostListed) failures.push({ id, reason: failure });
      }
    };
    // In this order an entry is met once, though the task that it gets here may be dispatched at once.
    for (const state of ['releasing', 'pending'] satisfies DelayState[])
      for await (const page of pagesOf(ledger, state)) await Promise.all(page.map(count));
    return {
      queues: states,
      ...counts,
      ...(failure !== undefined && { failure, failures }),
      ...(failing > 0 && { failing, failingReleases }),
    };
  };
}
