import type { Message } from '../shared/core/message.ts';
import type { DeadLetters, Log } from '../shared/core/ports.ts';

export { testContext, testMessage } from './handler-arguments.ts';
export { memoryFifoStore, memoryRecordStore } from './memory.ts';
export { memoryDelayLedger, memoryLatenessStore, memoryPayloadStore } from './memory-delays.ts';
export { memoryVersionedDocuments } from './memory-documents.ts';

/** A log that writes nothing. */
export const silentLog: Log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };

/** A dead-letter destination that keeps its messages in memory, so that a test can inspect them. */
export function keptDeadLetters(): DeadLetters & {
  readonly kept: { message: Message; reason: string; detail: string }[];
} {
  const kept: { message: Message; reason: string; detail: string }[] = [];
  return {
    kept,
    publish: async (message, { reason, detail }) => void kept.push({ message, reason, detail }),
  };
}
