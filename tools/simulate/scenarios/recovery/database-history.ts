import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import { type Cursor, cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import type { DirectivesRecord } from '../../../../src/shared/fifo/directives/decide.ts';
import { startMs } from '../basic/plan.ts';
import { subscriptionName } from '../outage/plan.ts';
import { idIn, type LetterChange } from './outcome.ts';
import type { World } from './run.ts';

// Records the history of the database for the checks, because a command that fails or is killed may
// still take effect.

export const cursorOf = ({ documents }: World, stream: string) =>
  documents.get('ptk-cursors', cursorKeyOf(subscriptionName, stream))?.fields as Cursor | undefined;

function watchDirectives({ documents, seen, sinceMs }: World): void {
  let replayedAtMs: number | undefined;
  documents.onCommit('ptk-relays', () => {
    const record = documents.get('ptk-relays', 'ptk-directives')?.fields as
      | DirectivesRecord
      | undefined;
    const { replay, pausedMs } =
      record?.subscriptions?.find(({ name }) => name === subscriptionName) ?? {};
    const atMs = sinceMs();
    seen.standings.push({ atMs, isPaused: !!pausedMs, isReplaying: !!replay });
    if (!replay || replay.atMs === replayedAtMs) return;
    replayedAtMs = replay.atMs;
    seen.replays.push({ atMs, of: { fromMs: replay.fromMs - startMs } });
  });
}

function watchStreamReplays(world: World, stream: string): void {
  let round = 0;
  world.documents.onCommit('ptk-cursors', () => {
    const cursor = cursorOf(world, stream);
    if (!cursor) return;
    if (cursor.round > round && !cursor.rewind?.replayMs)
      world.seen.replays.push({ atMs: world.sinceMs(), of: { stream, fromSeq: cursor.last + 1 } });
    ({ round } = cursor);
  });
}

function watchLetters({ documents, seen, sinceMs, tell }: World): void {
  const latest = new Map<string, LetterChange & { readonly mark: string }>();
  documents.onCommit('ptk-dead-letters', () => {
    for (const [letterId, { fields }] of documents.collections.get('ptk-dead-letters') ?? []) {
      const { message, reason, runId, ...record } = fields as DeadLetterRecord;
      const state = record.state === 'dead' && runId !== '' ? 'held' : record.state;
      const before = latest.get(letterId);
      // A message that fails again leaves its dead letter in the same state, with a later time.
      const mark = [state, reason, runId, Number(fields.deadAt)].join();
      if (before?.mark === mark) continue;
      const id = before?.id ?? idIn(message?.data ?? new Uint8Array());
      const publishedAtMs = Object(message).publishTime?.toMillis() - startMs;
      const change = {
        letterId,
        id,
        state,
        reason,
        runId,
        publishedAtMs,
        atMs: sinceMs(),
        mark,
      } as const;
      latest.set(letterId, change);
      seen.letters.push(change);
      if (state !== 'retrying' || before?.state !== state)
        tell(() => `dead letter ${letterId.slice(0, 4)} of ${id} (${reason}) is ${state}`);
    }
  });
}

function watchCompletions({ documents, seen, sinceMs }: World): void {
  const revisions = new Map<string, unknown>();
  documents.onCommit('ptk-dedup', () => {
    for (const [id, { fields }] of documents.collections.get('ptk-dedup') ?? []) {
      if (fields.state !== 'done' || revisions.get(id) === fields.rev) continue;
      revisions.set(id, fields.rev);
      seen.completions.push({ key: String(fields.key), atMs: sinceMs() });
    }
  });
}

export function watchDatabase(world: World): void {
  watchCompletions(world);
  watchDirectives(world);
  watchLetters(world);
  for (const stream of world.streams) watchStreamReplays(world, stream);
}
