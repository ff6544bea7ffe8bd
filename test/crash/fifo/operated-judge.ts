import type { Finding } from '../book.ts';
import type { Operated } from './plan.ts';
import type { Begin } from './sink.ts';

/**
 * When what a worker had begun might come again: it was killed or frozen then, or its writes landed
 * late. The instants are of `Sink.now`.
 */
export type Excuse = { readonly worker: string; readonly from: number; readonly to: number };

export type Seen = {
  /** The last number of the stream. */
  readonly last: number;
  readonly begins: readonly Begin[];
  readonly commands: readonly Operated[];
  /** Numbers that are dead letters, with the reason. */
  readonly letters: readonly { readonly seq: number; readonly reason: string }[];
  readonly excuses: readonly Excuse[];
};

/** What happened in a stream, to find out why it is broken. */
export function eventsOf({ begins, commands }: Seen): string {
  const events = [
    ...begins.map(({ fence, seq, worker }) => ({ at: fence, text: `${seq} by ${worker}` })),
    ...commands.map(({ verb, seq, force, kind, revs }) => ({
      at: revs.at(-1) ?? 0,
      text: `${verb} ${seq}${force ? ' by force' : ''} ${kind}`,
    })),
  ];
  const inOrder = events.filter(({ at }) => at > 0).sort((a, b) => a.at - b.at);
  return inOrder.map(({ at, text }) => `${at}: ${text}`).join('; ');
}

/**
 * A command whose outcome the toolkit reports as unknown either took effect or did not. The stream
 * is sound if one of the two explains it. A revision that something else is known to have written
 * was not that command's.
 */
export function judgeOperated(seen: Seen): Finding[] {
  const { commands, begins } = seen;
  const isOthers = (rev: number | undefined, own: Operated) =>
    begins.some(({ fence }) => fence === rev) ||
    commands.some(
      (other) => other !== own && other.kind === 'done' && other.revs.includes(rev ?? 0),
    );
  const unknown = commands.find(
    (each) =>
      each.kind === 'refused' &&
      each.reason.includes('may have taken effect') &&
      !isOthers(each.revs.at(-1), each),
  );
  if (!unknown) return judgeKnown(seen);
  const assuming = (kind: Operated['kind']) =>
    judgeOperated({
      ...seen,
      commands: commands.map((each) => (each === unknown ? { ...each, kind, reason: '' } : each)),
    });
  const ifRefused = assuming('refused');
  return ifRefused.length === 0 || assuming('done').length === 0 ? [] : ifRefused;
}

/**
 * Goes through the runs and the commands of a stream in the order in which they held it. By the
 * commands' own answers that tells which number is next: a number begins when the one before it has
 * begun or was passed over, and comes again only after a command that says so, or where its run
 * lost the stream.
 */
function judgeKnown({ last, begins, commands, letters, excuses }: Seen): Finding[] {
  const findings: Finding[] = [];
  const lost = (text: string) => void findings.push({ kind: 'lost', text });
  const repeated = (text: string) => void findings.push({ kind: 'repeated', text });
  /** Where a command took the stream from its holder. */
  const taken = commands.filter(({ force }) => force).flatMap(({ revs }) => revs.slice(0, 1));
  const isExcused = (begun: Begin, again: Pick<Begin, 'fence' | 'at'>): boolean =>
    taken.some((rev) => begun.fence < rev && rev < again.fence) ||
    excuses.some(
      ({ worker, from, to }) => worker === begun.worker && begun.at <= to && again.at >= from,
    );

  /** Passed over, and not gone back behind since. */
  const passed = new Set<number>();
  const mayBeLetters = new Set<number>();
  /**
   * The number at which a command has set the stream, until that begins; then the one that has
   * begun, and may be done.
   */
  let next: number | undefined = 1;
  let begun: Begin | undefined;

  const pass = (from: number, to: number) => {
    for (let seq = from; seq <= to; seq++) passed.add(seq);
    for (let seq = from; seq <= to; seq++) mayBeLetters.add(seq);
  };
  const goBack = (to: number) => {
    for (const seq of passed) if (seq > to) passed.delete(seq);
  };
  const begin = (run: Begin) => {
    const { seq } = run;
    const before = begun?.seq ?? 0;
    if (next !== undefined && seq !== next)
      lost(`number ${seq} began, and ${next} was the next one`);
    if (next === undefined && seq !== before && seq !== before + 1)
      lost(`number ${seq} began after ${before}`);
    if (next === undefined && begun && seq === before && !isExcused(begun, run))
      repeated(`number ${seq} came again for no reason`);
    [begun, next] = [run, undefined];
  };
  const command = ({ verb, seq, revs }: Operated) => {
    const due: number = next ?? (begun?.seq ?? 0) + 1;
    if (verb === 'resume') return;
    if (verb === 'skip') {
      const isTaken =
        next === undefined &&
        begun?.seq === seq &&
        isExcused(begun, { fence: (revs.at(-1) ?? 0) + 1, at: Number.POSITIVE_INFINITY });
      if (seq !== due && !isTaken) lost(`number ${seq} was skipped, and ${due} was the next one`);
      pass(seq, seq);
    } else if (verb === 'reset') {
      goBack(seq);
      pass(due, seq);
      // It has begun, and nobody has told whether it was done before.
      if (next === undefined && begun && begun.seq <= seq) mayBeLetters.add(begun.seq);
    } else goBack(seq - 1);
    next = verb === 'replay' ? seq : seq + 1;
  };

  const done = commands.filter(({ kind }) => kind === 'done');
  const events = [
    ...begins.map((run) => ({ at: run.fence, act: () => begin(run) })),
    ...done.map((each) => ({ at: each.revs.at(-1) ?? 0, act: () => command(each) })),
  ];
  for (const { act } of events.sort((a, b) => a.at - b.at)) act();
  const end = next === undefined ? (begun?.seq ?? 0) : next - 1;
  if (end !== last) lost(`its stream ends with number ${end} of ${last}`);

  for (const run of begins) {
    for (const worker of run.beside) {
      const other = begins.slice(0, begins.indexOf(run)).findLast((each) => each.worker === worker);
      const [first, second] = other && other.fence > run.fence ? [run, other] : [other, run];
      if (first && second && !isExcused(first, { fence: second.fence, at: run.at }))
        lost(`number ${run.seq} began while number ${other?.seq} was in flight`);
    }
  }

  // A command that lost the stream on its way may have stored its letter: one too many is better
  // than one too few.
  const isOwn = (rev: number) => !done.some(({ revs }) => revs.includes(rev));
  for (const { verb, kind, seq, revs } of commands)
    if (verb === 'skip' && kind !== 'done' && revs.some(isOwn)) mayBeLetters.add(seq);
  const found = new Set(letters.map(({ seq }) => seq));
  for (const seq of passed)
    if (!found.has(seq)) lost(`number ${seq} was passed over, and is no dead letter`);
  for (const { seq, reason } of letters)
    if (!mayBeLetters.has(seq))
      lost(`number ${seq} is a dead letter (${reason}), and no command passed over it`);
  for (const { verb, seq, kind, reason } of commands)
    if (kind === 'failed') lost(`${verb} ${seq} failed: ${reason}`);
  return findings;
}
