import type { Message } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { isReadable, type Settled, settledGet, settledPut } from '../core/records.ts';
import { atOnce } from '../core/time.ts';
import type { Reason } from '../redrive/reasons.ts';
import { closed, isAvailable, isDeadLetterId, matches, released, retryRequested } from './decide.ts';
import type { Selection } from './filter.ts';
import { extendBody, loadMessage } from './messages.ts';
import type { DeadLetterParts } from './parts.ts';
import type { Republish } from './republish.ts';
import type { DeadLetterRecord, ListedDeadLetter, RetryOwner } from './store.ts';

/** A dead letter in the store. */
export type StoredDeadLetter<M = Message> = {
  readonly id: string;
  /** The deduplication key. */
  readonly key: string;
  /** Both are empty for a delayed message that could not be published. */
  readonly consumer: string;
  readonly subscription: string;
  readonly stream?: string;
  readonly sequence?: number;
  readonly reason: Reason;
  readonly detail: string;
  /** How often it ran, retries included; 0 if it never did. */
  readonly attempts: number;
  /** The last error of its handler: class, code, the codes of its causes, and where it was thrown. Never its message, which may quote the payload. */
  readonly error?: { readonly name: string; readonly code: string; readonly causes: readonly string[]; readonly place: string };
  /** When it first, and last, became a dead letter. */
  readonly firstDeadAt: Date;
  readonly deadAt: Date;
  readonly message: M;
  /** Set if somebody deleted its body from the payload store; `message.data` is empty then. */
  readonly isBodyMissing?: true;
};

export type CommandParts = DeadLetterParts & {
  readonly republish: Republish;
  /** The short name of the subscription that runs a retry: the letter's own, or the one that has replaced it. */
  readonly subscriptionFor: (letter: DeadLetterRecord) => Promise<string>;
  /** Called for each retry that was requested. */
  readonly onRequested: (owner: RetryOwner, id: string) => unknown;
};

const pageSize = 100;
const writesAtOnce = 20;
/** Longer than a publish may take. If the caller dies, the dead letter can be retried or discarded after this time. */
const republishLeaseMs = 120_000;

/** Lists, counts, retries and discards dead letters. Every call throws STORE_UNAVAILABLE, and may then be repeated. */
export function createDeadLetterCommands(parts: CommandParts) {
  const { store, payloads, system, log } = parts;

  /** Records of a later format are left to the version that wrote them. */
  async function* selected({ id, query }: Selection): AsyncGenerator<ListedDeadLetter> {
    if (id !== undefined) {
      const found = isDeadLetterId(id) ? await settledGet(parts, id) : undefined;
      if (found && isReadable(found.record) && matches(found.record, query)) yield { ...found, id };
      return;
    }
    for (let after: string | undefined; ; ) {
      const page = await store.page(query, pageSize, after);
      yield* page.filter(({ record }) => isReadable(record));
      if (page.length < pageSize) return;
      after = page.at(-1)?.id;
    }
  }

  /** Changes a record unless another command or a run came first. @returns the record as written or as it is since, if the change was made */
  const change = async (seen: ListedDeadLetter, next: (current: Stored<DeadLetterRecord>) => DeadLetterRecord) => {
    const opId = system.randomId();
    for (let current: Stored<DeadLetterRecord> | undefined = seen; current && isAvailable(current, seen.record); ) {
      const record: DeadLetterRecord = { ...next(current), rev: current.record.rev + 1, opId };
      const put: Settled<DeadLetterRecord> = await settledPut(parts, seen.id, record, current.version, record.keepMs);
      if (put.kind === 'applied') return { record, version: put.version };
      ({ current } = put);
      // The response was lost, and the consumer has already taken the retry.
      if (current?.record.opId === opId) return current;
    }
    return undefined;
  };

  /** It stays `dead` while it is published, so it is still listed if this process dies. Publishing it twice is deduplicated by its key. */
  const republish = async (seen: ListedDeadLetter): Promise<boolean> => {
    const { id, record: letter } = seen;
    const runId = system.randomId();
    const held = await change(seen, ({ record }) => ({ ...record, runId, leaseMs: republishLeaseMs, retries: record.retries + 1 }));
    if (!held) return false;
    let last = released({ ...held.record, rev: held.record.rev + 1 });
    try {
      const loaded = letter.message && (await loadMessage(payloads, letter.message));
      const refusal = loaded?.isWhole ? await parts.republish(loaded.message, `${id} ${letter.deadAtMs}`) : 'its body is no longer stored';
      if (refusal === undefined) last = closed(last);
      else log.warn({ id, key: letter.key, reason: refusal }, 'delayed message not retried; it stays in the store');
      return refusal === undefined;
    } finally {
      await settledPut(parts, id, last, held.version, last.keepMs);
    }
  };

  /** One call of `retry`, which asks once for each subscription who runs its retries. */
  const retrying = () => {
    const runners = new Map<string, Promise<string>>();
    return async (seen: ListedDeadLetter): Promise<boolean> => {
      const { consumer, message } = seen.record;
      await extendBody(payloads, seen.record);
      if (consumer === '') return republish(seen);
      const source = JSON.stringify([consumer, seen.record.subscription, message?.source]);
      const runner = runners.get(source) ?? parts.subscriptionFor(seen.record);
      runners.set(source, runner);
      const subscription = await runner;
      const isRequested = (await change(seen, (current) => ({ ...retryRequested(current), subscription }))) !== undefined;
      if (isRequested) await parts.onRequested({ consumer, subscription }, seen.id);
      return isRequested;
    };
  };

  const discard = async (seen: ListedDeadLetter) => (await change(seen, ({ record }) => closed(record))) !== undefined;

  const forEach = async (selection: Selection, act: (seen: ListedDeadLetter) => Promise<boolean>, text: string): Promise<number> => {
    let count = 0;
    const one = async (seen: ListedDeadLetter) => {
      if (!(await act(seen))) return;
      count += 1;
      log.info({ id: seen.id, consumer: seen.record.consumer, key: seen.record.key }, text);
    };
    await atOnce(writesAtOnce, selected(selection), one, () => true);
    return count;
  };

  return {
    async *list(selection: Selection): AsyncGenerator<StoredDeadLetter> {
      for await (const { id, record } of selected(selection))
        if (record.message) yield described(id, record, await loadMessage(payloads, record.message));
    },
    count: async (selection: Selection): Promise<number> =>
      selection.id === undefined ? store.count(selection.query) : Number(!(await selected(selection).next()).done),
    retry: (selection: Selection) => forEach(selection, retrying(), 'retry requested by an operator'),
    discard: (selection: Selection) => forEach(selection, discard, 'message discarded by an operator'),
  };
}

function described(id: string, record: DeadLetterRecord, { message, isWhole }: { message: Message; isWhole: boolean }): StoredDeadLetter {
  const { key, consumer, subscription, stream, seq, reason, detail, attempts, failure } = record;
  return {
    ...{ id, key, consumer, subscription, reason, detail, attempts, message },
    ...(stream !== '' && { stream, sequence: seq }),
    ...(failure && { error: { name: failure.name, code: failure.code, causes: failure.causes ?? [], place: failure.place } }),
    firstDeadAt: new Date(record.firstDeadAtMs),
    deadAt: new Date(record.deadAtMs),
    ...(!isWhole && { isBodyMissing: true }),
  };
}
