import {
  type Body,
  heldStep,
  isPublish,
  isTransaction,
  leaseMs,
  type Operation,
  occurrences,
  type Scenario,
  type StoreName,
  type Subscription,
  sentIdOf,
  sentTopic,
} from './case.ts';
import { type Effect, type Entry, entriesOf } from './journal.ts';

export type Finding = {
  readonly kind:
    | 'lost'
    | 'stuck'
    | 'repeated'
    | 'uncommitted'
    | 'out of order'
    | 'early'
    | 'dead letter'
    | 'wrong outcome'
    | 'not isolated'
    | 'server error'
    | 'not cut short';
  readonly text: string;
};

/** What has committed in the database. */
export type Rows = {
  /** The ids of the application calls and handler calls whose transactions have committed. */
  readonly markers: readonly string[];
  /** For each SERIALIZABLE subscription, the shared total that its handler increments. */
  readonly totals: Readonly<Record<string, number>>;
  readonly deadLetters: readonly {
    readonly subscription: string;
    readonly id: string;
    readonly reason: string;
  }[];
};

export type History = {
  readonly scenario: Pick<Scenario, 'subscriptions' | 'publishers' | 'repeatsAt' | 'isBusy'>;
  readonly store: StoreName;
  readonly journal: readonly Entry[];
  readonly rows: Rows;
  /** The key of each message that has reached a topic. */
  readonly publishedKeys: readonly string[];
};

/** What is known of a message that must be handled. */
type Promised = {
  readonly body: Body;
  /**
   * `from` and `until` bound the moment at which the message got its position in its stream. Both
   * are indexes into a list of events in their real order, such as the journal.
   */
  readonly from: number;
  readonly until: number;
  /** The ids of the messages that precede this one in the same publish call. */
  readonly follows: readonly string[];
  readonly dueAtMs: number;
  readonly sequences: readonly number[];
};

const finding = (kind: Finding['kind'], text: string): Finding => ({ kind, text });

/**
 * The messages that a subscription has handled, in order, without those whose transaction did not
 * commit.
 */
export function effectsIn({ journal, rows }: History, { name, transaction }: Subscription) {
  const committed = new Set(rows.markers);
  return entriesOf(journal, 'effect').filter(
    ({ subscription, call }) => subscription === name && (!transaction || committed.has(call)),
  );
}

/**
 * The journal positions at which an operation began, and at which its caller learnt that it had
 * committed.
 */
function spanOf({ id }: Operation, journal: History['journal']) {
  const began = entriesOf(journal, 'began').find(({ operation }) => operation === id);
  const ended = entriesOf(journal, 'ended').find(
    ({ operation, outcome }) => operation === id && outcome === 'committed',
  );
  return {
    ended,
    from: began ? journal.indexOf(began) : -1,
    until: ended ? journal.indexOf(ended) : Number.POSITIVE_INFINITY,
    dueAtMsOf: ({ everyMs, delayMs = everyMs }: Body) =>
      began && delayMs ? began.atMs + delayMs : 0,
  };
}

/** The messages of a topic that some operation has committed, and that none has cancelled. */
function publishedTo(topic: string, { scenario, journal, rows }: History): Map<string, Promised> {
  const promised = new Map<string, Promised>();
  for (const operation of scenario.publishers.flat()) {
    const { id, kind, bodies } = operation;
    if (operation.topic !== topic) continue;
    if (isTransaction(operation) && !rows.markers.includes(id)) continue;
    const { from, until, ended, dueAtMsOf } = spanOf(operation, journal);
    for (const [index, body] of bodies.entries()) {
      // No two publishers use the same key, so an entry that already exists for this key comes from
      // an operation that ran earlier.
      const earlier = promised.get(body.id);
      const dueAtMs = dueAtMsOf(body);
      if (isPublish(operation)) {
        const sequence = body.sequence ?? ended?.sequences?.[index];
        promised.set(body.id, {
          body,
          // If the publisher assigns the sequence numbers, the start of its publish call says
          // nothing about the message's position.
          from: body.sequence ? -1 : (earlier?.from ?? from),
          until: Math.min(earlier?.until ?? until, until),
          follows: bodies.slice(0, index).map((other) => other.id),
          dueAtMs: earlier?.dueAtMs ?? dueAtMs,
          sequences: [...(earlier?.sequences ?? []), ...(sequence ? [sequence] : [])],
        });
      } else if (kind === 'cancel' && ended && !body.everyMs) {
        promised.delete(body.id);
      } else if (kind === 'reschedule' && earlier && from >= 0) {
        // If the reschedule was never confirmed, either the old or the new due time may apply.
        promised.set(body.id, {
          ...earlier,
          dueAtMs: ended ? dueAtMs : Math.min(dueAtMs, earlier.dueAtMs),
        });
      }
    }
  }
  return promised;
}

/**
 * The messages that handlers are expected to have sent. A subscription with `sends` sends one
 * message for each message that it handled and committed, in the same order.
 */
function sentBy(history: History): Map<string, Promised> {
  const promised = new Map<string, Promised>();
  for (const sender of history.scenario.subscriptions.filter(({ sends }) => sends))
    for (const [place, { id, stream }] of effectsIn(history, sender).entries()) {
      const body = { id: sentIdOf(sender, id), ...(stream && { stream }) };
      promised.set(body.id, {
        body,
        from: place,
        until: place,
        follows: [],
        dueAtMs: 0,
        sequences: [],
      });
    }
  return promised;
}

/**
 * The handler calls whose abort signal can be blamed on a fault of their worker or of the store.
 * That includes calls that began up to one lease duration after the fault.
 */
const callsAbortedByFaults = (journal: History['journal']): string[] =>
  entriesOf(journal, 'fault').flatMap((fault) => {
    const hitsAll = ['server kill', 'failover', 'kill and flush Redis'].includes(fault.kind);
    return entriesOf(journal.slice(journal.indexOf(fault)), 'aborted')
      .filter(({ worker }) => hitsAll || worker === fault.worker)
      .filter(({ beganAtMs }) => beganAtMs <= fault.atMs + leaseMs)
      .map(({ call }) => call);
  });

/**
 * The handler calls that the guarantees allow to be repeated. Without a transaction, a call may be
 * repeated if a fault has aborted its signal, or if its worker was interrupted before recording the
 * call. In a stream, only the last `commitEvery` calls can be unrecorded. A broken connection alone
 * never justifies a repeat.
 */
function repeatableCalls(
  { journal, scenario, store }: History,
  subscription: Subscription,
): Set<string> {
  const { name, transaction, commitEvery = 1 } = subscription;
  if (transaction) return new Set();
  const calls = callsAbortedByFaults(journal);
  for (const fault of entriesOf(journal, 'fault')) {
    const { kind, step = '', worker, atMs } = fault;
    const interrupts =
      /^(kill|freeze|partition)/.test(kind) && (scenario.repeatsAt?.test(step) ?? true);
    const losesRecord = kind === 'kill and flush Redis' && store === 'redis';
    if (!interrupts && !losesRecord) continue;
    const recent = entriesOf(journal.slice(0, journal.indexOf(fault)), 'effect').filter(
      (effect) =>
        effect.subscription === name && effect.worker === worker && effect.atMs >= atMs - leaseMs,
    );
    for (const effects of Map.groupBy(recent, ({ stream, id }) => stream ?? id).values())
      calls.push(...[...new Set(effects.map(({ call }) => call))].slice(-commitEvery));
  }
  return new Set(calls);
}

/** @param firsts the first handling of each message, in the order in which they happened */
function* orderFindings(firsts: readonly Effect[], promised: ReadonlyMap<string, Promised>) {
  const before = new Map<string, (Effect & Promised)[]>();
  for (const effect of firsts) {
    const promise = promised.get(effect.id);
    const stream = promise?.body.stream;
    if (!promise || stream === undefined) continue;
    const { id, sequence } = effect;
    const earlier = before.get(stream) ?? [];
    const last = earlier.at(-1);
    const overtaker = earlier.find(
      ({ from, follows }) => from > promise.until || follows.includes(id),
    );
    if (overtaker)
      yield finding('out of order', `${id} was published before ${overtaker.id}, but ran after it`);
    else if ((sequence ?? 0) <= (last?.sequence ?? 0))
      yield finding('out of order', `${id} ran as ${stream}#${sequence}, after #${last?.sequence}`);
    else if (promise.sequences.some((returned) => returned !== sequence))
      yield finding(
        'out of order',
        `${id} ran as #${sequence}, but publish returned ${promise.sequences}`,
      );
    before.set(stream, [...earlier, { ...effect, ...promise }]);
  }
}

/**
 * Whether the message was handled before it was due. Each occurrence of a recurring message has its
 * own key, and is due one interval after the previous one.
 */
function isAnyEarly(effects: readonly Effect[], { body, dueAtMs }: Promised): boolean {
  const keys = [...new Set(effects.map(({ key }) => key))];
  return effects.some(({ key, atMs }) => atMs < dueAtMs + keys.indexOf(key) * (body.everyMs ?? 0));
}

const endsAsDeadLetter = ({ fate }: Body) => fate === 'poison' || fate === 'skipped';

function* subscriptionFindings(subscription: Subscription, history: History) {
  const { name, topic, serializable } = subscription;
  const promised = topic === sentTopic ? sentBy(history) : publishedTo(topic, history);
  const effects = effectsIn(history, subscription);
  const byId = Map.groupBy(effects, ({ id }) => id);
  const letters = history.rows.deadLetters.filter((letter) => letter.subscription === name);
  const repeatable = repeatableCalls(history, subscription);

  for (const [id, { body }] of promised) {
    const keys = new Set(byId.get(id)?.map(({ key }) => key));
    if (endsAsDeadLetter(body)) {
      if (!letters.some((letter) => letter.id === id))
        yield finding('lost', `${id} has no dead letter`);
    } else if (keys.size < (body.everyMs ? occurrences : 1)) {
      yield finding('lost', `${id} has ${keys.size} effects`);
    }
  }

  for (const [id, made] of byId) {
    const promise = promised.get(id);
    if (!promise) yield finding('uncommitted', `${id} ran, but was rolled back or cancelled`);
    else if (endsAsDeadLetter(promise.body))
      yield finding('uncommitted', `${id} has an effect of a call that failed`);
    else if (isAnyEarly(made, promise)) yield finding('early', `${id} ran before it was due`);
    for (const same of Map.groupBy(made, ({ key }) => (promise?.body.everyMs ? key : id)).values())
      if (same.filter(({ call }) => !repeatable.has(call)).length > 1)
        yield finding('repeated', `${id} has effects of the calls ${same.map(({ call }) => call)}`);
  }

  yield* orderFindings(
    [...byId.values()].flatMap(([first]) => first ?? []),
    promised,
  );

  for (const { id, reason } of letters) {
    const fate = promised.get(id)?.body.fate;
    if (reason !== fate) yield finding('dead letter', `${id} is a dead letter: ${reason}`);
  }

  const total = history.rows.totals[name] ?? 0;
  if (serializable && total !== effects.length)
    yield finding('not isolated', `the total is ${total} after ${effects.length} effects`);
}

/** Checks that whenever a publisher was told "committed" or "rolled back", that was true. */
function* outcomeFindings({ scenario, journal, rows }: History) {
  const transactions = scenario.publishers.flat().filter(isTransaction);
  for (const { operation, outcome } of entriesOf(journal, 'ended')) {
    if (outcome === 'unknown' || !transactions.some(({ id }) => id === operation)) continue;
    const truth = rows.markers.includes(operation) ? 'committed' : 'rolled back';
    if (outcome !== truth)
      yield finding('wrong outcome', `${operation} was reported as ${outcome}, but is ${truth}`);
  }
}

/**
 * Checks that no command, such as a cancellation, was refused as too late. That is allowed only
 * after a fault, or if the scenario delays the command.
 */
function* refusalFindings({ scenario, journal }: History) {
  if (entriesOf(journal, 'fault').length > 0) return;
  const prompt = scenario.publishers.flat().filter(({ waitMs }) => !waitMs);
  for (const { operation, outcome } of entriesOf(journal, 'ended'))
    if (outcome === 'refused' && prompt.some(({ id }) => id === operation))
      yield finding('wrong outcome', `${operation} was refused without a fault`);
}

/**
 * Checks that no delayed message was published twice. Subscribers would deduplicate the second
 * copy, so this check reads the topic. Only a fault or a retry by the publisher may add a copy.
 */
function* releaseFindings({ scenario, journal, publishedKeys }: History) {
  const publishes = scenario.publishers.flat().filter(isPublish);
  const attempted = entriesOf(journal, 'began').flatMap(
    ({ operation }) => publishes.find(({ id }) => id === operation)?.bodies ?? [],
  );
  const delayed = attempted.filter(({ delayMs }) => delayMs);
  for (const [id, attempts] of Map.groupBy(delayed, (body) => body.id)) {
    const copies = publishedKeys.filter((key) => key === id).length;
    if (copies > attempts.length + entriesOf(journal, 'fault').length)
      yield finding('repeated', `${id} was released ${copies} times`);
  }
}

/** The SQLSTATEs that the workload, contention and the faults explain. */
const expectedErrors: Readonly<Record<string, string>> = {
  '22012': 'the planned failure of a statement',
  '22P02': 'the cast by which a transaction that has lost a record fails',
  '23505': 'a key that already has a sequence number',
  '25P02': 'a statement after a failed one',
  '40001': 'a serialization failure',
  '40P01': 'a deadlock',
  '55P03': 'a lock timeout',
  '57014': 'a cancelled statement',
  '57P01': 'the shutdown, or the end of an idle transaction',
  '57P03': 'a login while the server starts',
};

/**
 * Reports unexpected Postgres errors. The toolkit retries after most errors, so a faulty statement
 * might pass every other check.
 */
function* errorFindings({ journal }: History) {
  const errors = entriesOf(journal, 'error').filter(({ code }) => !expectedErrors[code]);
  for (const [text, { length }] of Map.groupBy(errors, ({ code, text }) => `${code} ${text}`))
    yield finding('server error', `${text} (${length} times)`);
}

/**
 * Checks that each fault of a high-load scenario has aborted the transaction that its worker was
 * holding open. If the fault only loses the response, that transaction must commit instead.
 */
function* unitFindings({ scenario, journal, rows }: History) {
  if (!scenario.isBusy) return;
  const faults = entriesOf(journal, 'fault').filter(({ step }) => step === heldStep);
  if (faults.length === 0) yield finding('not cut short', 'no fault has hit a unit');
  for (const fault of faults) {
    const { kind, worker } = fault;
    const before = journal.slice(0, journal.indexOf(fault));
    const held = entriesOf(before, 'held').findLast((entry) => entry.worker === worker);
    const hasCommitted = held && rows.markers.includes(held.call);
    if (!held) yield finding('not cut short', `${worker} held no unit at "${kind}"`);
    else if (hasCommitted !== kind.endsWith('after'))
      yield finding(
        'not cut short',
        `${held.call} has ${hasCommitted ? 'committed' : 'not committed'} at "${kind}"`,
      );
  }
}

/** Returns every violated guarantee of a finished case. */
export const check = (history: History): Finding[] => [
  ...outcomeFindings(history),
  ...refusalFindings(history),
  ...releaseFindings(history),
  ...errorFindings(history),
  ...unitFindings(history),
  ...history.scenario.subscriptions.flatMap((subscription) =>
    [...subscriptionFindings(subscription, history)].map(({ kind, text }) =>
      finding(kind, `${subscription.name}: ${text}`),
    ),
  ),
];
