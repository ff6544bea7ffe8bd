import type { DelayCommands } from '../../runtime/delays.ts';
import type { Settings } from '../../runtime/settings.ts';
import { queueMismatch } from '../../runtime/stored-delays.ts';
import { invalid } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { isOnTime } from '../../shared/delay/status.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { commandConfig, withRuntime } from '../command-line/with-runtime.ts';
import { type ConnectedCommand, delayCommandOf } from './input.ts';
import {
  lineOfCancelled,
  lineOfDelayed,
  lineOfRescheduled,
  lineOfTooLate,
  linesOfPlan,
  linesOfRepair,
  linesOfStatus,
  refusals,
} from './lines.ts';
import { planQueues } from './plan.ts';

/** Prints a result: the object with `--json`, otherwise the lines. */
type Report = (answer: object, lines: readonly string[]) => void;

/**
 * Shows and changes what is delayed.
 * @returns the exit code: 1 where something is wrong (a queue stands still, an entry is overdue, a repair failed or has to be asked again, too few
 * queues were given) or the command was refused
 */
export async function runDelay(invocation: Invocation<'delay'>, environment: Environment, print: (line: string) => void): Promise<number> {
  const command = delayCommandOf(invocation);
  const report: Report = (answer, lines) => {
    if (command.json) print(JSON.stringify({ delay: answer }));
    else for (const line of lines) print(line);
  };
  if (command.verb === 'plan') {
    const plan = planQueues(command.perSecond, command.queues);
    report(plan, linesOfPlan(plan));
    return plan.isEnough ? 0 : 1;
  }
  const config = await commandConfig('delayCommand', invocation.flags, environment);
  const createsTasks = command.verb === 'repair' || command.verb === 'reschedule';
  if (createsTasks && config.delays.hasQueue) requireRelease(command.verb, config.settings);
  return withRuntime(config, async (runtime) => {
    const mismatch = createsTasks && (await queueMismatch(runtime, 'id' in command ? command.id : undefined));
    if (mismatch) throw invalid(mismatch);
    return execute(command, await runtime.delays.commands(), report);
  });
}

/**
 * A function without these calls the default service. A command that is run elsewhere may only lack them, and would take tasks away from the
 * service that they have.
 */
function requireRelease(verb: string, { RELEASE_SERVICE, RELEASE_URL }: Settings): void {
  if (RELEASE_SERVICE || RELEASE_URL) return;
  const missing = `${verb} makes tasks, and neither RELEASE_SERVICE nor RELEASE_URL says whom they call`;
  throw invalid(`${missing}; set what the delay function has, or RELEASE_SERVICE=default`);
}

async function execute(command: ConnectedCommand, delays: DelayCommands, report: Report): Promise<number> {
  const refused = (id: string, outcome: keyof typeof refusals, line = refusals[outcome](id)) => {
    report({ outcome }, [line]);
    return 1;
  };
  switch (command.verb) {
    case 'status': {
      const status = await delays.status(command.hours);
      report(status, linesOfStatus(status));
      return isOnTime(status) ? 0 : 1;
    }
    case 'repair': {
      const repaired = await delays.repair();
      report(repaired, linesOfRepair(repaired));
      return repaired.failed + repaired.tooNew > 0 ? 1 : 0;
    }
    case 'list': {
      for await (const delayed of delays.list(command.state)) report(delayed, [lineOfDelayed(delayed)]);
      return 0;
    }
    case 'get': {
      const delayed = await delays.get(command.id);
      if (!delayed) return refused(command.id, 'unknown');
      report(delayed, [lineOfDelayed(delayed)]);
      return 0;
    }
    case 'cancel': {
      // An id that was mistyped is cancelled too, so the answer says whether it was known.
      const wasKnown = (await delays.get(command.id)) !== undefined;
      const { outcome } = await delays.cancel(command.id);
      if (outcome === 'tooLate') return refused(command.id, outcome, lineOfTooLate(command.id));
      report({ outcome, wasKnown }, [lineOfCancelled(command.id, wasKnown)]);
      return 0;
    }
    case 'reschedule': {
      const end = await delays.reschedule(command.id, command.at);
      if (end.outcome !== 'rescheduled') return refused(command.id, end.outcome);
      report(end, [lineOfRescheduled(command.id, end.dueAtMs, end.generation)]);
      return 0;
    }
  }
}
