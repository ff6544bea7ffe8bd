import { EventEmitter } from 'node:events';
import type { Message } from '../../../src/shared/core/message.ts';
import type { Machine } from '../engine/machine.ts';
import type { Answer, Broker, Receiver } from './pubsub.ts';

/** Longer than a message is in transit to its machine. */
const statusMs = 12;

export interface StreamParts {
  readonly broker: Broker;
  /** The name of the subscription. */
  readonly name: string;
  readonly machine: Machine;
  /** The receiver of the stream that this one follows. */
  readonly replaces: Receiver | undefined;
  readonly maxMessages: number;
  readonly extendsForMs: number;
  readonly lifetimeMs: number | undefined;
  /** If not, the message waits in the stream's buffer, where nothing extends its ack deadline. */
  mayRead(message: Message): boolean;
  onData(message: Message, answer: Answer): void;
}

export interface PullStream {
  /** The gRPC call. It emits `status` when it has ended, and `readable` for a buffered message. */
  readonly call: EventEmitter & { read(): Message | null; end(): void };
  readonly receiver: Receiver;
  isHalfClosed(): boolean;
  /** Reads the buffered messages, for as long as `mayRead` allows. */
  resume(): void;
  /** The buffered messages stay leased until their ack deadline. */
  dropUnread(): void;
  cancel(): void;
}

/** Opens one StreamingPull, which has a flow control window of its own. */
export function createPullStream(parts: StreamParts): PullStream {
  const { machine, maxMessages, extendsForMs, lifetimeMs, mayRead, onData } = parts;
  const { clock } = machine.system;
  const buffer: { readonly message: Message; readonly answer: Answer }[] = [];
  const unread = new Set<Message>();
  let inTransit = 0;
  let isHalfClosed = false;
  /** Whether Pub/Sub has ended the stream, and its status waits behind messages in transit. */
  let isEnding = false;

  const read = (): Message | null => {
    const next = buffer.shift();
    if (!next) return null;
    unread.delete(next.message);
    onData(next.message, next.answer);
    return next.message;
  };
  const endAfterTransit = (): void => {
    if (!isEnding || inTransit > 0) return;
    isEnding = false;
    clock.after(statusMs, () => call.emit('status'));
  };
  const receiver: Receiver = {
    machine,
    extendsForMs,
    maxMessages,
    lifetimeMs,
    isUnread: (message) => unread.has(message),
    onSend() {
      inTransit += 1;
    },
    onEnd() {
      isEnding = true;
      endAfterTransit();
    },
    receive(message, answer) {
      inTransit -= 1;
      if (mayRead(message)) onData(message, answer);
      else {
        buffer.push({ message, answer });
        unread.add(message);
        call.emit('readable');
      }
      endAfterTransit();
    },
  };
  const call = Object.assign(new EventEmitter(), {
    read,
    end() {
      detach();
      isHalfClosed = true;
      clock.after(statusMs, () => call.emit('status'));
    },
  });
  const detach = parts.broker.attach(parts.name, receiver, parts.replaces);
  const dropUnread = (): void => void buffer.splice(0);

  return {
    call,
    receiver,
    isHalfClosed: () => isHalfClosed,
    resume() {
      while (buffer[0] && mayRead(buffer[0].message)) read();
    },
    dropUnread,
    cancel() {
      detach();
      dropUnread();
    },
  };
}
