import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import type { LetterFacts } from './facts.ts';
import type { Reading } from './reading.ts';

const pageSize = 100;

type Search = Pick<Diagnosis, 'notChecked'> & { readonly letter?: LetterFacts };

const incomplete: Search = {
  notChecked: [
    {
      what: 'whether the message is a dead letter under another key',
      why: "the read limit was reached; list the stream's dead letters to find out",
    },
  ],
};

/**
 * Finds a dead letter by its sequence number, because a custom key rule stores it under another key
 * than the publisher's.
 * @param most how many dead letters of the stream may be read
 */
export async function searchDeadLetter(
  reading: Reading,
  consumer: string,
  place: SequenceRef,
  most: number,
): Promise<Search> {
  let left = most;
  for (const state of ['dead', 'retrying'] as const) {
    const query = { state, consumer, stream: place.stream };
    let after: string | undefined;
    do {
      if (left <= 0) return incomplete;
      const limit = Math.min(left, pageSize);
      const { page, letters } = await reading.letterPage(query, limit, after);
      const letter = letters.find(
        ({ epoch, seq }) => epoch === place.epoch && seq === place.sequence,
      );
      if (letter) return { letter };
      left -= page.length;
      after = page[limit - 1]?.id;
    } while (after !== undefined);
  }
  return {};
}
