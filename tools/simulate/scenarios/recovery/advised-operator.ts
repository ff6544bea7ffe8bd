import type { Operator } from '../../../../src/operator/operator.ts';
import type { Choices } from '../../engine/fault-plan.ts';
import { startMs } from '../basic/plan.ts';
import { give, type Order } from './commands.ts';
import { commandsOf, type ShownLetter } from './outcome.ts';
import type { World } from './run.ts';
import { type Finding, look } from './views.ts';

/**
 * The command that a finding recommends, unless the next step depends on its dead letters or the
 * advice is to wait.
 */
function orderFor(finding: Finding, { pick }: Choices): Order | undefined {
  if (finding.kind === 'paused') return { kind: 'unpause' };
  if (finding.kind === 'lettersOnTopic') return { kind: 'import' };
  if (finding.kind !== 'problem') return undefined;
  const { stream, key, diagnosis } = finding;
  const { sequence: seq, deadLetter } = diagnosis;
  const action = pick(diagnosis.action, diagnosis.action, ...diagnosis.otherActions);
  if (action === 'skip' && stream !== undefined && seq !== undefined)
    return { kind: 'skip', stream, seq };
  if (action !== 'retry') return undefined;
  if (deadLetter) return { kind: 'retry', filter: { id: deadLetter.id } };
  if (stream !== undefined) return { kind: 'resume', stream };
  return key === undefined ? undefined : { kind: 'retryNow', key };
}

/** A replay takes long, so the operator waits for its end, and prefers it to a retry only twice. */
const mayReplay = ({ seen }: World, findings: readonly Finding[]): boolean =>
  !findings.some(({ kind }) => kind === 'replaying') &&
  commandsOf(seen, 'replay').filter(({ advice }) => advice).length < 2;

/** Does what the findings advise, one command after the other. */
export async function followAdvice(
  world: World,
  observer: Operator,
  findings: readonly Finding[],
  choices: Choices,
): Promise<void> {
  const hasLetters = findings.some(({ kind }) => kind === 'letters');
  const letters = hasLetters ? (await look(world, observer)).letters : [];
  const follow = (order: Order, letter?: ShownLetter) =>
    give(world, `advised-${world.seen.commands.length + 1}`, order, { letter });
  for (const order of findings.flatMap((finding) => orderFor(finding, choices) ?? []))
    await follow(order);
  for (const letter of letters) {
    const { replay } = letter.outOfOrder ?? {};
    if (replay && mayReplay(world, findings) && choices.isBelow(0.3))
      return void (await follow({ kind: 'replay', fromMs: replay.fromMs - startMs }, letter));
    // The diagnosis leaves a conflict to the operator.
    const kind = letter.reason === 'conflict' ? choices.pick('retry', 'discard') : 'retry';
    await follow({ kind, filter: { id: letter.letterId } }, letter);
  }
}
