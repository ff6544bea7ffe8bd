import { textOf } from '../../shared/core/errors.ts';
import { printable } from '../../shared/core/printable.ts';
import { pause, system } from '../../shared/core/time.ts';
import type { CheckResult, Finding } from './facts.ts';
import { coloured, problemLines } from './lines.ts';
import { merged, skipped } from './results.ts';

export type Step = Required<CheckResult> & {
  readonly name: string;
  readonly status: 'ok' | 'failed' | 'not checked';
  readonly ms: number;
};

/**
 * Polls until `read` returns a truthy value.
 * @param awaited the failure text if the step times out, such as "a probe has had no response"
 */
export type Until = <T>(
  awaited: string,
  read: () => T | Promise<T>,
) => Promise<NonNullable<Exclude<T, false>>>;

export type StepsParts = {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** The finding of a step that threw or timed out. */
  readonly explain: (step: string, reason: string) => Finding;
  /** Applied to the outcome of each step. */
  readonly amend: (outcome: CheckResult) => CheckResult;
  readonly onStart: (name: string) => void;
  readonly onEnd: (step: Step) => void;
};

const pollMs = 100;

/** Runs steps one at a time, each until it ends, times out or is interrupted. */
export function createSteps({ timeoutMs, signal, explain, amend, onStart, onEnd }: StepsParts) {
  const { clock } = system;
  const steps: Step[] = [];

  const bounded = async (
    name: string,
    work: (until: Until) => CheckResult | Promise<CheckResult>,
    mayInterrupt: boolean,
  ): Promise<CheckResult> => {
    let [awaited, isOver] = ['a service has not responded', false];
    const until: Until = async (what, read) => {
      awaited = what;
      for (; !isOver; await pause(clock, pollMs)) {
        const value = await read();
        if (value && !isOver) return value as never;
      }
      throw new Error('the step is over');
    };
    const { promise: ended, resolve } = Promise.withResolvers<CheckResult>();
    const fail = (reason: string) => isOver || resolve({ findings: [explain(name, reason)] });
    const interrupt = () => mayInterrupt && resolve(skipped(name, textOf(signal.reason)));
    const cancel = clock.after(timeoutMs, () => fail(`${awaited} after ${timeoutMs / 1_000} s`));
    signal.addEventListener('abort', interrupt);
    (async () => work(until))().then(resolve, (error: unknown) => fail(textOf(error)));
    return ended.finally(() => {
      isOver = true;
      cancel();
      signal.removeEventListener('abort', interrupt);
    });
  };

  /**
   * Runs a step. After an interrupt, only steps with `mayInterrupt` set to false still run.
   * @returns whether the step ran and found no error
   */
  const run = async (
    name: string,
    work: Parameters<typeof bounded>[1],
    mayInterrupt = true,
  ): Promise<boolean> => {
    if (signal.aborted && mayInterrupt) return false;
    onStart(name);
    const startMs = clock.monotonicMs();
    const outcome = merged([amend(await bounded(name, work, mayInterrupt))]);
    const { findings, checked } = outcome;
    const status = findings.length > 0 ? 'failed' : checked.length > 0 ? 'ok' : 'not checked';
    const step: Step = { name, status, ms: Math.round(clock.monotonicMs() - startMs), ...outcome };
    steps.push(step);
    onEnd(step);
    return !signal.aborted && findings.every(({ level }) => level !== 'error');
  };
  return { run, steps: steps as readonly Step[] };
}

/** Formats a step: its status line, followed by each fix and any further results. */
export function stepLines(step: Step): string[] {
  const { name, status, ms, findings, notChecked, checked, notes } = step;
  const [problem] = status === 'failed' ? findings : status === 'not checked' ? notChecked : [];
  const parts = problem
    ? [[problem.what, problem.why]]
    : checked.map(({ what, found }) => [what, found]);
  const text = parts
    .map(([what, found]) => (what === name ? found : `${what}: ${found}`))
    .join('; ');
  const others = {
    notes,
    findings: findings.filter((one) => one !== problem),
    notChecked: notChecked.filter((one) => one !== problem),
  };
  return [
    `${coloured(status)}${' '.repeat(13 - status.length)}${name.padEnd(20)}${`${ms} ms`.padStart(8)}  ${printable(text)}`,
    ...[
      ...(problem?.command === undefined ? [] : [printable(problem.command)]),
      ...problemLines(others),
    ].map((line) => `    ${line}`),
  ];
}
