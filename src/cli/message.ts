import { priceOfReplay, replayCommandsOf } from '../operator/diagnosis/describe-order.ts';
import type { MessageHistory } from '../operator/diagnosis/read-message-history.ts';
import { toolkitCommand } from '../operator/diagnosis/toolkit-command.ts';
import { operatorOf } from '../operator/operator.ts';
import type { OpenRuntime } from '../runtime/open.ts';
import { formatInstant, type Problem } from '../shared/core/diagnosis.ts';
import { quoted } from '../shared/core/quoted.ts';
import type { RetryNowRefusal } from '../shared/failures/retries/decide-now.ts';
import { type Commands, fixLines, locatedAll } from './advice/printed-commands.ts';
import { UsageError } from './command-line/failure.ts';
import type { Context, Invocation } from './command-line/invocation.ts';
import { located } from './command-line/location.ts';
import { commandsOf, type Shell } from './doctor/action-commands.ts';
import { detailsOf, stateText } from './doctor/diagnosis-lines.ts';
import { withShell } from './doctor/with-shell.ts';
import { explainedStream } from './message-stream.ts';

/**
 * Says what happened to the message or stream with a name, or runs a message's next attempt now.
 * @returns the exit code: 1 if nothing is stored under the key, or the retry was refused
 */
export async function runMessage(call: Invocation<'message'>, context: Context) {
  const { flags, operands } = call;
  const [key = ''] = operands;
  if (flags.cause !== undefined) return runGroupRetry(call, flags.cause, context);
  if (key === '')
    throw new UsageError('message needs the key of a message, a delay id or the name of a stream');
  const report = (answer: object, lines: readonly string[]) =>
    context.report({ message: { key, ...answer } }, lines);
  return withShell('statusCommand', call, context.environment, async (runtime, shell) => {
    const { CONSUMER } = runtime.config.settings;
    const reports = await operatorOf(runtime).reports();
    const found = await reports.message(key, flags.stream);
    const lives = found.lives.filter(
      ({ consumer = CONSUMER }) => CONSUMER === '' || consumer === CONSUMER,
    );
    const told = await Promise.all(
      lives.map(async (life) => explained(key, life, shell, await diversionOf(runtime, life))),
    );
    if (flags.retry) {
      const misuse = misuseOfRetry(lives, flags.stream);
      const explanation = told.flatMap(({ lines }) => lines);
      if (misuse) throw new UsageError([misuse, ...explanation].join('\n'));
      const result = await retry(runtime, key, lives);
      const instead = result.outcome === 'requested' ? [] : told;
      report(
        { retry: result, ...(instead.length > 0 && { lives: instead.map(({ json }) => json) }) },
        [`${result.outcome}: ${result.text}`, ...instead.flatMap(({ lines }) => lines)],
      );
      return result.outcome === 'requested' ? 0 : 1;
    }
    // A name can be both a key and a stream. With --stream it is a key.
    const asStream =
      flags.stream === undefined
        ? await reports.streamHistory(key, { consumer: CONSUMER || undefined })
        : undefined;
    const stream = asStream?.found && explainedStream(asStream.found, shell, CONSUMER);
    const isOnlyStream = stream !== undefined && told.length === 0;
    const lacksIndex = found.lacksIndex || Boolean(asStream?.lacksIndex);
    const missing = lacksIndex
      ? ['An index is missing, so this may be incomplete; doctor names it.']
      : [];
    const nothing = `Nothing is stored under ${quoted(key)} in project ${shell.projectId}. It may be in Pub/Sub's backlog, may have been published before its topic had a subscription, may have been replaced under its delay id, or was never published. Among many parked messages of another service, it is found only with --stream.`;
    const { paused, stopped } = isOnlyStream ? { paused: [], stopped: [] } : found;
    report(
      {
        lives: told.map(({ json }) => json),
        ...(stream && { stream: stream.json }),
        lacksIndex,
        ...(paused.length > 0 && { paused }),
        ...(stopped.length > 0 && { stopped }),
      },
      [
        ...(told.length === 0 && !stream ? [nothing] : told.flatMap(({ lines }) => lines)),
        ...(stream?.lines ?? []),
        ...paused.map(
          (name) => `Subscription ${quoted(name)} is paused, so the message may be in its backlog.`,
        ),
        ...stopped.map(
          (name) =>
            `No worker pulls subscription ${quoted(name)} from the emulator. Start its service.`,
        ),
        ...missing,
      ],
    );
    return told.length === 0 && !stream ? 1 : 0;
  });
}

/** @returns the exit code: 1 unless the whole group was retried */
function runGroupRetry(
  call: Invocation<'message'>,
  cause: string,
  { environment, report }: Context,
): Promise<number> {
  const { flags, operands } = call;
  if (!flags.retry || operands.length > 0 || flags.stream !== undefined)
    throw new UsageError('--cause needs --retry, and takes neither a key nor --stream');
  return withShell('statusCommand', call, environment, async (runtime) => {
    const consumer = runtime.config.settings.CONSUMER;
    if (consumer === '') throw new UsageError('--cause needs --consumer');
    const result = await operatorOf(runtime).retries.group({ consumer, cause });
    report({ message: { consumer, cause, retry: result } }, [result.text]);
    return result.requested > 0 && result.unchanged === 0 && !result.isMore ? 0 : 1;
  });
}

const consumersOf = (lives: readonly MessageHistory[]) => [
  ...new Set(lives.flatMap(({ consumer }) => consumer ?? [])),
];

const retryingConsumersOf = (lives: readonly MessageHistory[]) =>
  consumersOf(lives.filter(({ diagnosis }) => diagnosis.state === 'retrying'));

function misuseOfRetry(lives: readonly MessageHistory[], stream: string | undefined) {
  if (stream !== undefined)
    return '--retry is for a message without a stream; for one in a stream use streams resume';
  const retrying = retryingConsumersOf(lives);
  return retrying.length > 1
    ? `the message is retrying at several consumers (${retrying.map(quoted).join(', ')}): pass --consumer`
    : undefined;
}

/**
 * Whether the reason given for refusing a retry disagrees with the message's full diagnosis. That
 * reason is based on a single database record, and so may name the wrong state.
 */
const isContradicted = ({ reason }: RetryNowRefusal, { diagnosis }: MessageHistory): boolean =>
  reason === 'unknown' ||
  (reason === 'done' && diagnosis.cause !== 'done') ||
  (reason === 'dead-letter' && diagnosis.state !== 'dead') ||
  (reason === 'in-stream' && diagnosis.action !== 'retry');

async function retry(runtime: OpenRuntime, key: string, lives: readonly MessageHistory[]) {
  const consumer =
    runtime.config.settings.CONSUMER || retryingConsumersOf(lives)[0] || consumersOf(lives)[0];
  if (!consumer)
    return { outcome: 'refused', reason: 'unknown', text: 'No consumer has a record of this key.' };
  const result = await operatorOf(runtime).retries.now({ consumer, key });
  const own = lives.filter((life) => life.consumer === consumer);
  return result.outcome === 'refused' && own.some((life) => isContradicted(result, life))
    ? { consumer, ...result, text: 'The message is not waiting for a retry outside a stream.' }
    : { consumer, ...result };
}

/**
 * The only subscription of the side topic to which a blocked stream has diverted this message.
 * `undefined` if there is no such topic, or it does not have exactly one subscription.
 */
async function diversionOf(runtime: OpenRuntime, { diagnosis }: MessageHistory) {
  if (diagnosis.diversionTopic === undefined) return undefined;
  const topic = (await runtime.pubsub()).topic(diagnosis.diversionTopic);
  const [[only, another] = []] = await topic.getSubscriptions().catch(() => []);
  return another ? undefined : only?.name;
}

function explained(key: string, life: MessageHistory, shell: Shell, diversion: string | undefined) {
  const { consumer, place, orderedAs, topic, messageId, delayId, diagnosis, steps } = life;
  const subject = {
    key,
    ...(consumer && { consumer }),
    ...(place && { stream: place.stream }),
    ...(topic && { topic }),
  };
  const ordered = { ...subject, ...(orderedAs && { stream: orderedAs }) };
  const own: Problem = { ...ordered, diagnosis };
  // A message that waits behind others cannot run before the first message of its stream or queue,
  // so suggest the commands for that first message.
  const head = diagnosis.behind && {
    ...ordered,
    key: diagnosis.queuedBehind?.key ?? key,
    diagnosis: diagnosis.behind,
  };
  const { notes, ...commands } = commandsOfMessage(life, head ?? own, shell, diversion);
  const where = place
    ? ` in stream ${quoted(orderedAs ?? place.stream)}, sequence number ${place.sequence}`
    : '';
  const history = steps
    .map(({ what, atMs }) => (atMs === undefined ? what : `${what} ${formatInstant(atMs)}`))
    .join(', ');
  const details = [
    ...(history ? [`History: ${history}`] : []),
    ...detailsOf(own),
    ...(head ? detailsOf({ diagnosis: head.diagnosis }) : []),
    ...notes,
  ];
  return {
    json: {
      ...subject,
      orderedAs,
      sequence: place?.sequence,
      epoch: place?.epoch,
      messageId,
      delayId,
      diagnosis,
      steps,
      ...commands,
    },
    lines: [
      `${stateText(diagnosis)}  ${quoted(key)}${where}: ${diagnosis.summary}`,
      ...fixLines({ details, ...commands }),
    ],
  };
}

type MessageCommands = Commands & { readonly notes: readonly string[] };

/**
 * The suggested commands that get a message handled, whatever its state.
 * @param first the problem that holds the message up: its own, or that of the head of its stream or
 *   queue
 * @param diversion the subscription of the topic to which the message was diverted, if known
 */
function commandsOfMessage(
  { consumer, subscription, topic, replay, diagnosis }: MessageHistory,
  first: Problem,
  shell: Shell,
  diversion = 'SUBSCRIPTION',
): MessageCommands {
  const { location = {} } = shell;
  const { cause, sequence, deadLetter, diversionTopic } = diagnosis;
  if (diversionTopic !== undefined) {
    const rewind = toolkitCommand('streams replay', { from: sequence, consumer }, first.stream);
    const flags = { subscription: diversion, as: 'accept-new', topic: topic ?? 'TOPIC' };
    const redrive = { action: 'redrive', command: toolkitCommand('redrive', flags) };
    const otherCommands = locatedAll([redrive], location);
    return { command: located(rewind, location), otherCommands, notes: [] };
  }
  const commands = commandsOf(first, shell);
  if (cause === 'dead-letter' && !deadLetter) {
    const flags = { key: first.key, source: subscription, consumer, as: 'accept-new' };
    return { ...commands, command: located(toolkitCommand('redrive', flags), location), notes: [] };
  }
  if (cause !== 'done' || !replay) return { ...commands, notes: [] };
  const estimate =
    ' The message’s publish time is not recorded: if it waited in Pub/Sub, choose an earlier time.';
  return {
    command: undefined,
    otherCommands: locatedAll(replayCommandsOf({ replay }), location),
    notes: [`Only a replay runs it again. ${priceOfReplay}${replay.isEstimate ? estimate : ''}`],
  };
}
