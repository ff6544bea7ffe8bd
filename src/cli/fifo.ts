import { PubSub } from '@google-cloud/pubsub';
import { bringer } from '../runtime/bring.ts';
import { connectFirestore, pubsubEmulatorIn } from '../runtime/clients.ts';
import { lineLog } from '../runtime/log.ts';
import { readSettings, topicName } from '../runtime/settings.ts';
import { invalid } from '../shared/core/errors.ts';
import { bare, type Environment } from '../shared/core/options.ts';
import { system } from '../shared/core/time.ts';
import { type CommandOutcome, createFifoCommands, type FifoCommands, type StreamStatus } from '../shared/fifo/commands.ts';
import { firestoreFifoStore } from '../shared/firestore/fifo.ts';
import { keepalive } from '../shared/google/grpc.ts';
import { pubsubPublisher } from '../shared/google/pubsub.ts';
import { deadLetterTopic } from '../shared/transports/dead-letters.ts';
import { UsageError } from './command-line/failure.ts';
import type { Invocation } from './command-line/invocation.ts';

/** Shows and changes a consumer's position in its streams. Resolves to the exit code: 1 if the command was refused. */
export async function runFifo(invocation: Invocation<'fifo'>, environment: Environment, print: (line: string) => void): Promise<number> {
  const { flags } = invocation;
  const act = checkedVerb(invocation);
  const topic = flags['dead-letter-topic'] ?? bare(environment.DEAD_LETTER_TOPIC ?? '');
  if (topic !== '' && !topicName.test(topic)) throw new UsageError(`--dead-letter-topic is "${topic}", which is no name of a topic`);
  const settings = readSettings('fifoCommand', { ...environment, ...(flags.consumer !== undefined && { CONSUMER: flags.consumer }) });
  const db = await connectFirestore(settings, { environment });
  const pubsub = new PubSub({ projectId: settings.GOOGLE_CLOUD_PROJECT, ...keepalive, ...pubsubEmulatorIn(environment) });
  try {
    const log = lineLog((line) => process.stderr.write(line), 'warn');
    const deadLetters = topic === '' ? noLetters : deadLetterTopic(pubsubPublisher(pubsub), topic);
    const store = firestoreFifoStore(db, system.clock, settings.COLLECTION_PREFIX);
    const publisher = pubsubPublisher(pubsub);
    const bring = bringer({ pubsub, publisher });
    const answer = await act(createFifoCommands({ consumer: settings.CONSUMER, store, system, log, deadLetters, bring }));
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
  } finally {
    await Promise.all([db.terminate(), pubsub.close()]);
  }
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

/** A number whose message is parked is not passed over without a place for the message. */
const noLetters = {
  publish: () => Promise.reject(invalid('its message is parked; DEAD_LETTER_TOPIC or --dead-letter-topic must say where that goes')),
};

function linesOf(streams: readonly StreamStatus[]): string[] {
  if (streams.length === 0) return ['no stream stands still'];
  return streams.map(({ stream, state, last, epoch, attempts, heldMs, triedMs, blocked, parked, lowestParked, skipped, round }) =>
    [
      `${stream}: ${state}`,
      `last ${last} of epoch ${epoch}`,
      blocked && `stopped at ${blocked.seq} (${blocked.reason}) since ${new Date(blocked.sinceMs).toISOString()}`,
      blocked?.lane !== undefined && `goes to ${blocked.lane}`,
      heldMs > 0 && `held for ${heldMs} ms more`,
      triedMs >= 60_000 && `number ${last + 1} is tried for ${Math.round(triedMs / 60_000)} min`,
      attempts > 0 && `${attempts} attempts`,
      parked > 0 && `${parked} parked, the lowest ${lowestParked?.seq} of epoch ${lowestParked?.epoch}`,
      skipped > 0 && `${skipped} skipped`,
      round > 0 && `round ${round}`,
    ]
      .filter((part) => part)
      .join(', '),
  );
}
