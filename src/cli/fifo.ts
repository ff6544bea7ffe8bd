import { topicName } from '../runtime/settings.ts';
import { bare, type Environment } from '../shared/core/options.ts';
import type { CommandOutcome, FifoCommands, StreamStatus } from '../shared/fifo/commands.ts';
import { UsageError } from './command-line/failure.ts';
import type { Invocation } from './command-line/invocation.ts';
import { commandConfig, withRuntime } from './command-line/with-runtime.ts';

/** Shows and changes a consumer's position in its streams. Resolves to the exit code: 1 if the command was refused. */
export async function runFifo(invocation: Invocation<'fifo'>, environment: Environment, print: (line: string) => void): Promise<number> {
  const { flags } = invocation;
  const act = checkedVerb(invocation);
  const topic = flags['dead-letter-topic'] ?? bare(environment.DEAD_LETTER_TOPIC ?? '');
  if (topic !== '' && !topicName.test(topic)) throw new UsageError(`--dead-letter-topic is "${topic}", which is no name of a topic`);
  const config = await commandConfig('fifoCommand', flags, {
    ...environment,
    ...(flags.consumer !== undefined && { CONSUMER: flags.consumer }),
    DEAD_LETTER_TOPIC: topic,
  });
  const answer = await withRuntime(config, async ({ streamCommands, redeliver }) =>
    act(await streamCommands(config.settings.CONSUMER, { bring: redeliver })),
  );
  if ('kind' in answer && answer.kind === 'refused') {
    print(flags.json ? JSON.stringify({ fifo: { refused: answer.reason } }) : `refused: ${answer.reason}`);
    return 1;
  }
  const streams = Array.isArray(answer)
    ? answer
    : ['kind' in answer ? (answer as Extract<CommandOutcome, { kind: 'done' }>).status : answer];
  const inLane = 'kind' in answer && 'inLane' in answer ? answer.inLane : undefined;
  if (flags.json) print(JSON.stringify({ fifo: { streams, ...(inLane && { inLane }) } }));
  else for (const line of linesOf(streams as readonly StreamStatus[])) print(line);
  if (inLane && !flags.json) print(`numbers ${inLane.from} to ${inLane.to} went to ${inLane.topic}, and are not handled here`);
  return 0;
}

type Answer = StreamStatus | CommandOutcome | readonly StreamStatus[];

function checkedVerb({ verb, operands, flags }: Invocation<'fifo'>): (commands: FifoCommands) => Promise<Answer> {
  const [stream = '', extra] = operands;
  if (extra !== undefined) throw new UsageError(`"${extra}" is one word too many; a command takes one stream`);
  if (verb === 'blocked') return (commands) => commands.blocked();
  if (stream === '') throw new UsageError(`${verb} needs a stream`);
  const how = { force: flags.force };
  const number = (flag: 'number' | 'from' | 'to' | 'epoch', least: number): number | undefined => {
    const text = flags[flag];
    if (text === undefined) return undefined;
    const value = /^(0|[1-9]\d{0,15})$/.test(text) ? Number(text) : Number.NaN;
    if (!Number.isSafeInteger(value) || value < least)
      throw new UsageError(`--${flag} is "${text}"; it must be a whole number from ${least}`);
    return value;
  };
  const needed = (flag: 'number' | 'from'): number => {
    const value = number(flag, 1);
    if (value === undefined) throw new UsageError(`${verb} needs --${flag}`);
    return value;
  };
  if (verb === 'status') return (commands) => commands.status(stream);
  if (verb === 'resume') return (commands) => commands.resume(stream, how);
  if (verb === 'skip') {
    const seq = needed('number');
    return (commands) => commands.skip(stream, seq, how);
  }
  if (verb === 'replay') {
    const from = needed('from');
    return (commands) => commands.replay(stream, from, how);
  }
  const [epoch, to] = [number('epoch', 1), number('to', 0)];
  return (commands) => commands.reset(stream, { ...how, ...(epoch !== undefined && { epoch }), ...(to !== undefined && { to }) });
}

function linesOf(streams: readonly StreamStatus[]): string[] {
  if (streams.length === 0) return ['no stream stands still'];
  return streams.map(
    ({ stream, state, last, epoch, attempts, heldMs, triedMs, retryAtMs, blocked, parked, lowestParked, skipped, round }) =>
      [
        `${stream}: ${state}`,
        `last ${last} of epoch ${epoch}`,
        blocked && `stopped at ${blocked.seq} (${blocked.reason}) since ${new Date(blocked.sinceMs).toISOString()}`,
        blocked?.lane !== undefined && `goes to ${blocked.lane}`,
        heldMs > 0 && `held for ${heldMs} ms more`,
        triedMs >= 60_000 && `number ${last + 1} is tried for ${Math.round(triedMs / 60_000)} min`,
        retryAtMs !== undefined && `number ${last + 1} is retried at ${new Date(retryAtMs).toISOString()}`,
        attempts > 0 && `${attempts} attempts`,
        parked > 0 && `${parked} parked, the lowest ${lowestParked?.seq} of epoch ${lowestParked?.epoch}`,
        skipped > 0 && `${skipped} skipped`,
        round > 0 && `round ${round}`,
      ]
        .filter((part) => part)
        .join(', '),
  );
}
