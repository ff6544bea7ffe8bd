import type { SequenceRef } from '../core/message.ts';
import { type Case, caseOf } from './case.ts';
import type { Held, LetterBox } from './letter-box.ts';

/** A letter, and by which pull it came. */
export type Pulled = { readonly found: Case; readonly pull: number };

/** Which letters are looked at. */
export type Asked = {
  readonly letters: LetterBox;
  /** Ids of letters, or of the messages that they were first; empty: all. */
  readonly messageIds: ReadonlySet<string>;
  /** Which of these; by default all. */
  readonly isChosen?: (found: Case) => boolean;
  /** How many at most. */
  readonly limit: number;
};

/**
 * Goes through the letters once, acks those that are settled, and gives back all others, at whatever point it ends.
 * @returns how many it gave back
 */
export async function eachLetter(asked: Asked, isSettled: (pulled: Pulled) => Promise<boolean>): Promise<number> {
  const { letters, limit } = asked;
  const left = new Map<string, Held>();
  let looked = 0;
  try {
    for await (const pulled of inOrder(chosen(asked, untilEmpty(letters, left)))) {
      const { letter } = pulled.found;
      if (await isSettled(pulled)) {
        await letters.ack(left.get(letter.messageId) ?? letter);
        left.delete(letter.messageId);
      }
      looked += 1;
      if (looked === limit) break;
    }
  } finally {
    // What is not given back comes by itself when its time is over.
    await letters.release([...left.values()]).catch(() => {});
  }
  return left.size;
}

async function* chosen({ messageIds, isChosen = () => true }: Asked, all: AsyncIterable<Pulled>): AsyncGenerator<Pulled> {
  for await (const pulled of all) {
    const { letter, originId } = pulled.found;
    const isNamed = messageIds.size === 0 || messageIds.has(letter.messageId) || messageIds.has(originId);
    if (isNamed && isChosen(pulled.found)) yield pulled;
  }
}

const batchLetters = 50;

/** Each letter once, and all of them in `left` as they were pulled last. */
async function* untilEmpty(letters: LetterBox, left: Map<string, Held>): AsyncGenerator<Pulled> {
  const seen = new Set<string>();
  for (let pull = 1; ; pull++) {
    const pulled = await letters.pull(batchLetters);
    const fresh = pulled.filter(({ messageId }) => !seen.has(messageId));
    for (const letter of pulled) {
      // Acked, and come again: the ack was lost, and one more does no harm.
      if (seen.has(letter.messageId) && !left.has(letter.messageId)) await letters.ack(letter);
      else left.set(letter.messageId, { ackId: letter.ackId, messageId: letter.messageId });
      seen.add(letter.messageId);
    }
    if (fresh.length === 0) return;
    for (const letter of fresh) yield { found: caseOf(letter), pull };
  }
}

/** So many bodies are held until they can be put in order. */
const mostWaiting = 1_000;

/** Those that need a new number last, in the order of the numbers that they had: a pull gives them in any. */
async function* inOrder(all: AsyncIterable<Pulled>): AsyncGenerator<Pulled> {
  const waiting: Numbered[] = [];
  for await (const one of all) {
    const { place, isNumberOver } = one.found;
    if (place && isNumberOver) waiting.push({ ...one, place });
    else yield one;
    if (waiting.length === mostWaiting) yield* waiting.splice(0).sort(byNumber);
  }
  yield* waiting.sort(byNumber);
}

type Numbered = Pulled & { readonly place: SequenceRef };

function byNumber({ place: a }: Numbered, { place: b }: Numbered): number {
  if (a.stream !== b.stream) return a.stream < b.stream ? -1 : 1;
  return a.epoch - b.epoch || a.sequence - b.sequence;
}
