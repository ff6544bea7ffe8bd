import type { StreamMessage } from '../operator/diagnosis/decide-stream-messages.ts';
import type { StreamHistory } from '../operator/diagnosis/read-stream-history.ts';
import type { ListedStream } from '../operator/diagnosis/read-stream-messages.ts';
import { toolkitCommand } from '../operator/diagnosis/toolkit-command.ts';
import { formatInstant } from '../shared/core/diagnosis.ts';
import { shortName } from '../shared/core/names.ts';
import { quoted } from '../shared/core/quoted.ts';
import { publishedNameOf } from '../shared/fifo/stream-names.ts';
import { fixLines } from './advice/printed-commands.ts';
import { streamLetterLines } from './advice/stream-lines.ts';
import { located } from './command-line/location.ts';
import { commandsOf, type Shell } from './doctor/action-commands.ts';
import { detailsOf, stateText } from './doctor/diagnosis-lines.ts';

/** What `message` prints for the name of a stream: the JSON, and the lines. */
export function explainedStream(history: StreamHistory, shell: Shell, onlyConsumer: string) {
  const { stream, numbering, otherNames, unconsumed, unchecked, hasMoreConsumers } = history;
  const consumers = history.consumers.map((one) => explainedConsumer(one, shell));
  const highest = numbering && numbering.next - 1;
  const topic = numbering?.topic === undefined ? '' : ` on topic ${shortName(numbering.topic)}`;
  const lists = [unconsumed, ...history.consumers.map(({ messages }) => messages)];
  const delayList = toolkitCommand('delay list', { stream: publishedNameOf(stream) });
  return {
    json: {
      name: stream,
      topic: numbering?.topic,
      epoch: numbering?.epoch,
      highest,
      otherNames,
      consumers: consumers.map(({ json }) => json),
      unconsumed,
      unchecked,
      hasMoreConsumers,
    },
    lines: [
      highest === undefined
        ? `Stream ${quoted(stream)} is numbered in another database, so only its parked and dead messages are listed.`
        : `Stream ${quoted(stream)}${topic} is numbered up to ${highest}.`,
      ...otherNames.map((name) => `On a further topic, its name is ${quoted(name)}.`),
      ...consumers.flatMap(({ lines }) => lines),
      ...(consumers.length + unchecked.length === 0
        ? [
            onlyConsumer === ''
              ? 'No consumer has seen it.'
              : `Consumer ${quoted(onlyConsumer)} has not seen it; without a consumer's name, this shows the others.`,
            ...messageLines(unconsumed),
          ]
        : []),
      ...unchecked.map(
        ({ consumer, last = 0 }) =>
          `Consumer ${quoted(consumer)} has passed sequence number ${last}; --consumer shows more.`,
      ),
      ...(hasMoreConsumers ? ['There may be more consumers; --consumer checks one.'] : []),
      ...(lists.some((list) => list.some(hasGapBefore))
        ? [`To list all its delayed messages: ${located(delayList, shell.location ?? {})}`]
        : []),
    ],
  };
}

function explainedConsumer(listed: ListedStream, shell: Shell) {
  const { consumer, stream, position, numbering, parked, diagnosis, messages } = listed;
  const commands = commandsOf({ consumer, stream, diagnosis }, shell);
  const isSameEpoch = numbering && numbering.epoch === (position?.epoch ?? numbering.epoch);
  const last = position?.last ?? 0;
  const waiting = isSameEpoch ? Math.max(numbering.next - 1 - last, 0) : undefined;
  const standing = [
    position ? `passed up to sequence number ${last}` : 'no message passed',
    waiting !== undefined && `${waiting} waiting`,
    `${parked.count}${parked.isMore ? '+' : ''} parked`,
  ];
  return {
    json: {
      consumer,
      stream,
      epoch: position?.epoch,
      last,
      waiting,
      parked,
      diagnosis,
      messages,
      ...commands,
    },
    lines: [
      `${stateText(diagnosis)}  consumer ${quoted(consumer)} in stream ${quoted(stream)}: ${diagnosis.summary}`,
      ...fixLines({
        details: [`Position: ${standing.filter(Boolean).join(', ')}`, ...detailsOf({ diagnosis })],
        ...commands,
      }),
      ...messageLines(messages),
      ...streamLetterLines(stream, diagnosis, shell.location),
    ],
  };
}

const hasGapBefore = ({ sequence }: StreamMessage, index: number, all: readonly StreamMessage[]) =>
  sequence > (all[index - 1]?.sequence ?? sequence) + 1;

function messageLines(messages: readonly StreamMessage[]): string[] {
  const width = String(messages.at(-1)?.sequence ?? '').length;
  return messages.flatMap((message, index) => {
    const { sequence, key, state, cause, numberedAtMs, dueAtMs, delayId } = message;
    const label = state === 'pending' ? cause : stateText(message);
    const about = [
      quoted(key),
      numberedAtMs !== undefined && `numbered ${formatInstant(numberedAtMs)}`,
      state === 'delayed' && dueAtMs !== undefined && `due ${formatInstant(dueAtMs)}`,
      delayId !== undefined && `delay id ${quoted(delayId)}`,
    ];
    return [
      ...(hasGapBefore(message, index, messages) ? ['  …'] : []),
      `  ${String(sequence).padStart(width)}  ${label.padEnd(11)}  ${about.filter(Boolean).join(', ')}`,
    ];
  });
}
