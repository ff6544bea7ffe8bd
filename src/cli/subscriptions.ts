import type { SubscriptionChange } from '../runtime/admin/subscription-commands.ts';
import type { OpenRuntime } from '../runtime/open.ts';
import { pastTimestampOf } from '../shared/core/due.ts';
import { textOf } from '../shared/core/errors.ts';
import { idRule, subscriptionName } from '../shared/core/names.ts';
import type { Environment } from '../shared/core/options.ts';
import { UsageError } from './command-line/failure.ts';
import type { Invocation } from './command-line/invocation.ts';
import { confirm } from './command-line/operator.ts';
import { instant } from './doctor/diagnosis-lines.ts';
import { withShell } from './doctor/session.ts';

type Act = (
  commands: OpenRuntime['subscriptionCommands'],
  runtime: OpenRuntime,
) => Promise<readonly [change: SubscriptionChange, text: string, exitCode?: number]>;

/** Pauses, resumes or replays a subscription, or skips its lost messages. */
export async function runSubscriptions(
  invocation: Invocation<'subscriptions'>,
  environment: Environment,
  print: (line: string) => void,
): Promise<number> {
  const { flags, verb, operands } = invocation;
  const [name = '', extra] = operands;
  if (name === '') throw new UsageError(`${verb} needs a subscription`);
  if (extra !== undefined)
    throw new UsageError(`unexpected argument "${extra}"; a command takes one subscription`);
  if (!subscriptionName.test(name))
    throw new UsageError(`the subscription is "${name}"; a subscription name has ${idRule}`);
  const act = actOf(invocation, name);
  return withShell('subscriptionsCommand', invocation, environment, async (runtime) => {
    const [change, text, exitCode = 0] = await act(runtime.subscriptionCommands, runtime);
    const lines = flags.json
      ? [JSON.stringify({ subscriptions: change })]
      : [...warningLines(change), text];
    for (const line of lines) print(line);
    return exitCode;
  });
}

const warningLines = ({ warnings }: SubscriptionChange) =>
  warnings.map((warning) => `warning: ${warning}`);

const maxCounted = 1_000;

async function streamCountOf(runtime: OpenRuntime, consumers: readonly string[]): Promise<string> {
  const queries = (await runtime.store()).inspect.begin();
  const pages = await Promise.all(consumers.map((one) => queries.cursors(one, '', maxCounted)));
  return `${pages.flatMap(({ rows }) => rows).length}${pages.some(({ isMore }) => isMore) ? '+' : ''}`;
}

function actOf(call: Invocation<'subscriptions'>, name: string): Act {
  const { verb, flags } = call;
  const dryRun = flags['dry-run'];
  const timeOf = (flag: 'before' | 'from'): number | undefined => {
    try {
      return flags[flag] === undefined ? undefined : pastTimestampOf(flags[flag], `--${flag}`);
    } catch (error) {
      throw new UsageError(textOf(error));
    }
  };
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
      `Streams of ${name} ${tense} skip missing messages that were published before ${instant(change.beforeMs)}. Streams that wait now: ${change.waiting}. Others skip theirs when their next message arrives.`;
    return async (commands) => {
      const isKnown = (await commands.consumersOf(name)).length > 0;
      await confirm(call, async () => {
        const preview = await commands.skipLost(name, { beforeMs, dryRun: true });
        // The answer covers no message that is published while the question is open.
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
  if (fromMs === undefined) throw new UsageError('replay needs --from');
  return async (commands, runtime) => {
    const consumers = await commands.consumersOf(name);
    const effectOf = (isPreview: boolean) =>
      consumers.length > 0
        ? `${name} ${isPreview ? 'would handle' : 'now handles'} its messages from ${instant(fromMs)} on again`
        : `Pub/Sub ${isPreview ? 'would redeliver' : 'redelivers'} the messages of ${name}, but no worker is known to replay them: workers of another database drop them as duplicates`;
    await confirm(call, async () => [
      ...warningLines(await commands.replay(name, { fromMs, dryRun: true })),
      effectOf(true),
      `Streams that may be rewound: ${await streamCountOf(runtime, consumers)}. Pub/Sub cannot count the messages beforehand.`,
    ]);
    const change = await commands.replay(name, { fromMs, dryRun });
    return [change, effectOf(dryRun)];
  };
}
