import { type Operator, operatorOf } from '../operator/operator.ts';
import type { SubscriptionChange } from '../operator/subscriptions/steps.ts';
import { formatInstant } from '../shared/core/diagnosis.ts';
import { idRule, subscriptionName } from '../shared/core/names.ts';
import { confirmMany } from './command-line/dialog.ts';
import { UsageError } from './command-line/failure.ts';
import { pastTimeOf } from './command-line/flag-values.ts';
import { untilInterrupted } from './command-line/interruption.ts';
import type { Context, Invocation } from './command-line/invocation.ts';
import { withShell } from './doctor/with-shell.ts';

type Act = (
  commands: Operator['subscriptions'],
) => Promise<readonly [change: SubscriptionChange, text: string, exitCode?: number]>;

/** Pauses, resumes or replays a subscription, or skips its lost messages. */
export async function runSubscriptions(
  invocation: Invocation<'subscriptions'>,
  { environment, report }: Context,
): Promise<number> {
  const { verb, operands } = invocation;
  const [name = ''] = operands;
  if (name === '') throw new UsageError(`${verb} needs a subscription`);
  if (!subscriptionName.test(name))
    throw new UsageError(`the subscription is "${name}"; a subscription name has ${idRule}`);
  const act = actOf(invocation, name);
  return withShell('subscriptionsCommand', invocation, environment, async (runtime) => {
    const [change, text, exitCode = 0] = await act(operatorOf(runtime).subscriptions);
    report({ subscriptions: change }, [...warningLines(change), text]);
    return exitCode;
  });
}

const warningLines = ({ warnings }: SubscriptionChange) =>
  warnings.map((warning) => `warning: ${warning}`);

function actOf(call: Invocation<'subscriptions'>, name: string): Act {
  const { verb, flags } = call;
  const dryRun = flags['dry-run'];
  const timeOf = (flag: 'before' | 'from') =>
    flags[flag] === undefined ? undefined : pastTimeOf(flag, flags[flag]);
  if (verb === 'pause')
    return async (commands) => {
      const change = await commands.pause(name);
      if (change.reach === 'unconfirmed')
        return [
          change,
          `${name} may keep delivering: the pause is stored, but not every worker is known to follow it`,
          1,
        ];
      if (change.reach === 'later')
        return [change, `the pause of ${name} is stored for workers that start with this database`];
      const text = change.isChanged
        ? 'is paused: every worker stops within ten seconds'
        : 'was paused already';
      return [change, `${name} ${text}`];
    };
  if (verb === 'resume')
    return async (commands) => {
      const change = await commands.resume(name);
      return [change, `${name} ${change.isChanged ? 'is resumed' : 'was not paused'}`];
    };
  if (verb === 'skip-lost') {
    let beforeMs = timeOf('before');
    const effectOf = (tense: string, change: { beforeMs: number; waiting: number }) =>
      `Streams of ${name} ${tense} skip missing messages that were published before ${formatInstant(change.beforeMs)}. Streams that wait now: ${change.waiting}. Others skip theirs when their next message arrives.`;
    return async (commands) => {
      const isKnown = (await commands.consumersOf(name)).length > 0;
      await confirmMany(call, async () => {
        const preview = await commands.skipLost(name, { beforeMs, dryRun: true });
        // Fix the cut-off now, so that the confirmation covers no message published during the
        // prompt.
        beforeMs = preview.beforeMs;
        return [...warningLines(preview), effectOf('would', preview)];
      });
      const change = await commands.skipLost(name, { beforeMs, dryRun });
      return [
        change,
        isKnown
          ? effectOf(dryRun ? 'would' : 'now', change)
          : `No stream of ${name} is known here. The request ${dryRun ? 'would be' : 'is'} stored only for workers that start with this database.`,
      ];
    };
  }
  const fromMs = timeOf('from');
  if (flags.cancel && fromMs !== undefined) throw new UsageError('pass either --from or --cancel');
  if (flags.cancel) return cancelReplay(call, name);
  if (fromMs === undefined) throw new UsageError('replay needs --from');
  return replay(call, name, fromMs);
}

const cancelReplay =
  ({ flags }: Invocation<'subscriptions'>, name: string): Act =>
  async (commands) => {
    const dryRun = flags['dry-run'];
    const { wasCancellable, ...change } = await commands.cancelReplay(name, { dryRun });
    const rest = wasCancellable
      ? `; any messages of the last replay that are still blocked or retrying ${dryRun ? 'would be' : 'are'} duplicates again`
      : '';
    if (!change.wasRunning) return [change, `no replay of ${name} is running${rest}`];
    return [
      change,
      `the replay of ${name} ${dryRun ? 'would be' : 'is'} cancelled: within ten seconds its remaining messages are duplicates again, and its streams continue where they were`,
    ];
  };

const replay =
  (call: Invocation<'subscriptions'>, name: string, fromMs: number): Act =>
  async (commands) => {
    const consumers = await commands.consumersOf(name);
    const unknown = (verb: string) =>
      `Pub/Sub ${verb} the messages of ${name}, but no worker is known to replay them: workers of another database drop them as duplicates`;
    const preview = async () => {
      const change = await commands.replay(name, { fromMs, dryRun: true });
      if (consumers.length === 0) return [change, unknown('would redeliver')] as const;
      const { messages, streams, isMore } = await commands.countHandledSince(consumers, fromMs);
      const more = isMore ? '+' : '';
      const text = `${name} would handle its messages from ${formatInstant(fromMs)} on again. Messages that this database has recorded since then: ${messages}${more}. Streams: ${streams}${more}.`;
      return [change, text] as const;
    };
    if (call.flags['dry-run']) return preview();
    await confirmMany(call, () =>
      preview().then(([change, text]) => [...warningLines(change), text]),
    );
    const onStored = (waitMs: number) =>
      call.dialog?.tell(
        `Waiting ${Math.round(waitMs / 1_000)} seconds until every worker knows of the replay. Ctrl-C cancels it.`,
      );
    const change = await untilInterrupted((signal) =>
      commands.replay(name, { fromMs, signal, onStored }),
    );
    return [
      change,
      consumers.length === 0
        ? unknown('redelivers')
        : `${name} now handles its messages from ${formatInstant(fromMs)} on again, as far as Pub/Sub has retained them; status shows the result, and --cancel stops the replay`,
    ];
  };
