import { type Cursor, cursorKeyOf } from '../../../../src/shared/fifo/cursor.ts';
import { unreleasedClaimsOf } from '../../checks/attempts.ts';
import { nameOf } from '../../checks/exactly-once.ts';
import { each, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { minute } from '../basic/plan.ts';
import { type Block, followedIn, isOf, type Outcome } from './outcome.ts';
import { blocksStream, defaultStreamAttempts } from './policy.ts';
import type { Handling } from './run.ts';

/** Twice the longest time between the retries of a blocked stream. */
const patienceMs = 20 * minute;

/**
 * Records each blocked stream. If nothing retries one, an operator removes the cause and resumes it.
 * @param resume resolves once the command has succeeded
 */
export function watchBlocks(
  { plan, seen, documents, stepsDone, time, sinceMs, tell }: Handling,
  resume: (subscription: string, stream: string) => Promise<unknown>,
): void {
  const blockedAt = (name: string, stream: string) =>
    (documents.get('ptk-cursors', cursorKeyOf(name, stream))?.fields as Cursor | undefined)?.blocked
      ?.seq;

  const attend = async (block: Block, seq: number) => {
    const { id, subscriber, stream } = block;
    const isRetried = () =>
      seen.runs.some((run) => isOf(block)(run) && run.beganAtMs > sinceMs() - patienceMs);
    do await time.pause(patienceMs);
    while (blockedAt(subscriber.name, stream) === seq && isRetried());
    if (blockedAt(subscriber.name, stream) !== seq) return;
    tell(() => `an operator resumes stream ${stream} in ${subscriber.name}`);
    block.resumedAtMs = sinceMs();
    const steps = plan.items.find((item) => item.id === id)?.steps[subscriber.name] ?? [];
    stepsDone.push(...steps.map(() => block));
    await resume(subscriber.name, stream);
  };

  const streams = new Set(plan.items.flatMap(({ stream }) => stream ?? []));
  for (const subscriber of plan.setup.subscribers.filter((one) => one.hasNoOnPoison))
    documents.onCommit('ptk-cursors', () => {
      for (const stream of streams) {
        const seq = blockedAt(subscriber.name, stream);
        const { id } = seen.runs.find((run) => run.stream === stream && run.seq === seq) ?? {};
        if (seq === undefined || id === undefined || seen.blocks.some(isOf({ id, subscriber })))
          continue;
        const block = { id, subscriber, stream, atMs: sinceMs() };
        seen.blocks.push(block);
        void attend(block, seq);
      }
    });
}

/** The runs that have crashed, and the claims that count like them. */
const crashesOf = (outcome: Outcome, block: Block, untilMs: number): number =>
  outcome.runs.filter(
    (run) => isOf(block)(run) && run.beganAtMs < untilMs && (run.end ?? 'crashed') === 'crashed',
  ).length ||
  unreleasedClaimsOf(
    outcome,
    { consumer: block.subscriber.name, key: block.id, stream: block.stream },
    0,
    untilMs,
  );

export const recoveryPromise: SimulatedPromise<Outcome> = {
  row: 'Without `retry.attempts` and `onPoison`, a blocked stream recovers by itself',
  check(outcome) {
    const { plan, runs, blocks } = outcome;
    return together(
      each(blocks, (block) => {
        const { atMs, resumedAtMs } = block;
        const tried = runs.filter((run) => isOf(block)(run) && run.beganAtMs < atMs).length;
        if (isCalm(plan) && tried < defaultStreamAttempts)
          return `${nameOf(block)} blocked its stream after ${tried} runs`;
        // The previous release does not retry such a stream.
        return (
          resumedAtMs !== undefined &&
          !plan.release &&
          crashesOf(outcome, block, resumedAtMs) === 0 &&
          `the stream of ${nameOf(block)} waited for an operator, and nothing had crashed`
        );
      }),
      each(
        followedIn(outcome, 'failed').filter(
          ({ run }) => isCalm(plan) && blocksStream(run) && run.attempt === defaultStreamAttempts,
        ),
        ({ run, next }) =>
          !blocks.some((block) => isOf(run)(block) && block.atMs <= next.beganAtMs) &&
          `${nameOf(run)} failed its last attempt, and its stream was not reported as blocked`,
      ),
    );
  },
};
