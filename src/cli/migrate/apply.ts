import type { FirestoreAdmin, Operation } from '../../shared/backends/google/firestore-admin.ts';
import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { exponentialBackOff } from '../../shared/core/back-off.ts';
import { ToolkitError, textOf } from '../../shared/core/errors.ts';
import type { System } from '../../shared/core/ports.ts';
import { jittered, pause } from '../../shared/core/time.ts';
import type { IndexFile } from '../command-line/index-file.ts';
import {
  type Change,
  decideRequest,
  decideSteps,
  isTransient,
  mayBeApplied,
  type Requested,
  type Step,
} from './decide.ts';

type Parts = {
  readonly admin: Omit<FirestoreAdmin, 'database'>;
  /** The collection groups to list. */
  readonly groups: readonly string[];
  readonly system: Pick<System, 'clock' | 'random'>;
  readonly report: (line: string) => void;
};

/** With pauses of up to a minute, this many retries outlast several quota periods. */
const maxRetries = 15;
/** Progress is printed at least this often, because CI systems end a job that stays silent. */
const reportEveryMs = 60_000;

const failed = (what: string, reason: string) =>
  new ToolkitError(
    'STORE_UNAVAILABLE',
    `Firestore could not apply the ${what}: ${reason}. Run the command again to retry`,
  );

/**
 * Applies the index file, and waits until everything is ready. Each round starts from what the
 * database lists, so a run completes the work of an interrupted or concurrent run.
 * @returns the entries that this run changed
 */
export async function applyIndexFile(
  file: IndexFile,
  { admin, groups, system, report }: Parts,
): Promise<string[]> {
  const { clock } = system;
  const changed = new Set<string>();
  const requests = new Map<string, Requested>();
  /** The names of this run's unfinished operations, by entry. */
  const operations = new Map<string, string>();

  async function retrying<T>(call: () => Promise<T>): Promise<T> {
    for (let retries = 0; ; retries++) {
      try {
        return await call();
      } catch (error) {
        if (!isTransient(codeOf(error)) || retries === maxRetries) throw error;
        report(`waiting to retry: ${textOf(error)}`);
        await pause(clock, jittered(system, exponentialBackOff(retries, 500, 60_000)));
      }
    }
  }

  function track(what: string, { name, done, error }: Operation): void {
    if (error && !isTransient(error.code) && error.code !== grpcCode.alreadyExists)
      throw failed(what, error.message ?? `status ${error.code}`);
    if (name && !done) operations.set(what, name);
    else operations.delete(what);
  }

  /** Polls the pending operations. Stops at the first unfinished operation, to save quota. */
  async function pollOperations(): Promise<void> {
    for (const [what, name] of operations) {
      // An account may be allowed to change indexes, but not to read operations. The index and
      // field listings then show the outcome.
      track(what, await retrying(() => admin.operation(name)).catch(() => ({})));
      if (operations.has(what)) return;
    }
  }

  function send(collection: string, change: Change): Promise<Operation> {
    if (change.kind === 'create') return admin.createIndex(collection, change.index);
    if (change.kind === 'delete') return admin.deleteIndex(collection, change.id);
    return admin.updateField(collection, change.field, change.config);
  }

  /** @returns whether a request was sent */
  async function advance(step: Step): Promise<boolean> {
    if (!('change' in step) || operations.has(step.what)) return false;
    const { what, collection, state, change } = step;
    const key = `${state} ${what}`;
    const before = requests.get(key);
    const action = decideRequest(state, before, clock.monotonicMs());
    if (action === 'wait') return false;
    if (action === 'fail')
      throw failed(what, state === 'broken' ? 'it still needs repair' : 'it is still missing');
    report(`${state === 'broken' ? 'repairing' : 'creating'} the ${what}`);
    try {
      track(what, await retrying(() => send(collection, change)));
      changed.add(what);
    } catch (error) {
      if (!mayBeApplied(change, codeOf(error), before)) throw error;
    }
    requests.set(key, { count: (before?.count ?? 0) + 1, atMs: clock.monotonicMs() });
    return true;
  }

  let last = { line: '', atMs: 0 };
  for (let pauses = 0; ;) {
    await pollOperations();
    const steps = decideSteps(file, {
      indexes: await retrying(() => admin.indexes(groups)),
      fields: await retrying(() => admin.fields(groups)),
    });
    const open = steps.filter(({ what, state }) => state !== 'ready' || operations.has(what));
    if (!open[0]) return [...changed];
    let hasSent = false;
    // Send the changes one at a time, because Firestore aborts changes that arrive together.
    for (const step of open) hasSent = (await advance(step)) || hasSent;
    if (hasSent) continue;
    const line = `${steps.length - open.length} of ${steps.length} ready; waiting for the ${open[0].what}`;
    if (line !== last.line || clock.monotonicMs() - last.atMs >= reportEveryMs) {
      last = { line, atMs: clock.monotonicMs() };
      report(line);
    }
    await pause(clock, exponentialBackOff(pauses++, 500, 10_000));
  }
}
