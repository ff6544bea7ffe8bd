import { methodRules } from './methods.ts';
import { listOf, matching, numeric, objectOf, oneOf, optional } from './schema.ts';

/** The faults that can be injected. */
export const faultKinds = {
  duplicate:
    'a published message is delivered twice, with different ack ids; not under exactly-once delivery',
  reorder:
    'a published message is delayed by 10% to 100% of `delayMs`, so that later messages overtake it; not within an ordering key',
  delay:
    'a published message is delayed by `delayMs`; later messages with the same ordering key wait for it',
  'drop-ack':
    'an ack returns OK but is not applied, so the message is redelivered after its deadline',
  'refuse-ack':
    'the lease expires just before the ack arrives, so the message is redelivered; the ack is rejected under exactly-once delivery and ignored otherwise',
  'redeliver-after-ack':
    'an ack is applied, and the message is delivered once more; not under exactly-once delivery',
  'empty-pull': 'a Pull returns immediately without messages, even if some are waiting',
  'lost-push-answer': 'a push is delivered but its response is lost, which counts as a nack',
  'double-dispatch': 'a task is dispatched twice concurrently',
  'fail-before': 'a call returns UNAVAILABLE and is not applied',
  'answer-lost': 'a call is applied but returns UNAVAILABLE',
  'slow-call': 'a call waits `delayMs` before it is applied',
  'close-stream': 'an open stream ends with UNAVAILABLE instead of sending a response',
  'abort-transaction': 'a transactional commit returns ABORTED and is not applied',
} as const satisfies Record<string, string>;

export type FaultKind = keyof typeof faultKinds;

/** Which fault to inject, where, with what probability, and how often. */
export type FaultRule = {
  readonly kind: FaultKind;
  /**
   * Limits the rule to one call, such as `Publisher.Publish` or `Firestore.Commit`, which includes
   * `BatchWrite`; all calls when absent.
   */
  readonly rpc?: string;
  /**
   * Limits the rule to resources (topic, subscription, database, queue) whose name contains this
   * string.
   */
  readonly resource?: string;
  /** From 0 to 1; 1 when absent. */
  readonly probability?: number;
  /** How many times the rule fires; unlimited when absent. */
  readonly times?: number;
  /** Required for `reorder`, `delay` and `slow-call`. */
  readonly delayMs?: number;
};

export type FaultPlan = { readonly seed: number; readonly rules: readonly FaultRule[] };
export type FaultSite = { readonly rpc?: string; readonly resource: string };
/** An injected fault whose rule has matched a call. The code that serves the call must apply it. */
export type Fault = { readonly kind: FaultKind; readonly delayMs: number };

/** The faults of a running emulator. */
export type Faults = {
  readonly seed: number;
  /**
   * Decides whether to inject a fault of this kind into a call. Uses the first rule that matches
   * the call's method and resource and passes its probability check, and counts the fault.
   */
  roll(kind: FaultKind, site: FaultSite): Fault | undefined;
  /** Adds a rule in front of the others; returns a function that removes the rule. */
  add(rule: FaultRule): () => void;
  /** Replaces every rule; the counts stay. */
  replace(rules: readonly FaultRule[]): void;
  /**
   * The rules that can still fire, in the order in which they are tried; `times` is the remaining
   * count.
   */
  rules(): readonly FaultRule[];
  /** Restores the initial rules and counts, so the same calls meet the same faults again. */
  reset(): void;
  /** How often each kind has fired so far. */
  counts(): Record<FaultKind, number>;
};

const callKinds: readonly FaultKind[] = [
  'fail-before',
  'answer-lost',
  'slow-call',
  'close-stream',
  'abort-transaction',
];
/** The fault kinds that apply only to certain RPCs, with those RPCs. */
const callsOfKind: Partial<Record<FaultKind, readonly string[]>> = {
  'abort-transaction': ['Firestore.Commit'],
  'close-stream': [
    'Subscriber.StreamingPull',
    ...['Listen', 'Write', 'BatchGetDocuments', 'RunQuery', 'RunAggregationQuery'].map(
      (method) => `Firestore.${method}`,
    ),
  ],
};
/**
 * A fault rule for Commit also matches BatchWrite. The toolkit sends a single write in a Commit and
 * concurrent writes in a BatchWrite, so a test that injects write faults needs both.
 */
const matchesRpc = ({ rpc }: FaultRule, called: string | undefined): boolean =>
  rpc === undefined ||
  rpc === called ||
  (rpc === 'Firestore.Commit' && called === 'Firestore.BatchWrite');
const delayKinds: readonly FaultKind[] = ['reorder', 'delay', 'slow-call'];
const ruleFields = {
  kind: oneOf(...Object.keys(faultKinds)),
  rpc: optional(
    matching(
      /^(Publisher|Subscriber|SchemaService|IAMPolicy|Firestore|FirestoreAdmin|CloudTasks)\.\w+$/,
      'of the form Publisher.Publish',
    ),
  ),
  resource: optional(matching(/^\S*$/, 'part of a name, as a string without white space')),
  probability: optional(numeric('a number from 0 to 1', (share) => share >= 0 && share <= 1)),
  times: optional(numeric('a whole number above 0', (n) => Number.isSafeInteger(n) && n > 0)),
  delayMs: optional(numeric('a number above 0', (ms) => ms > 0)),
};

/**
 * Validates rules at run time, since they may come from a file or over HTTP.
 *
 * @throws Error for a rule that names something unknown or would do nothing, with its place in the
 * plan
 */
export function checkRules(given: unknown): readonly FaultRule[] {
  listOf(objectOf(ruleFields, { problemIn }))(given, 'faults');
  return given as FaultRule[];
}

function problemIn({ kind, rpc, delayMs }: FaultRule): string | undefined {
  if (delayKinds.includes(kind) !== (delayMs !== undefined))
    return `"${kind}" ${delayMs === undefined ? 'needs delayMs above 0' : 'does not take delayMs'}`;
  if (rpc === undefined) return undefined;
  if (!callKinds.includes(kind))
    return `"${kind}" happens to messages, not to calls; leave rpc out`;
  const [service] = rpc.split('.');
  const calls =
    callsOfKind[kind] ?? Object.keys(methodRules).filter((name) => name.startsWith(`${service}.`));
  return calls.includes(rpc)
    ? undefined
    : `rpc is "${rpc}", so "${kind}" would never fire; it must be one of ${calls.join(', ')}`;
}

type ActiveRule = {
  readonly rule: FaultRule;
  readonly id: number;
  left: number;
  readonly rolls: Map<string, number>;
};

/** Creates a fault injector from a plan. The same seed gives the same faults. */
export function createFaults(plan: FaultPlan = { seed: 1, rules: [] }): Faults {
  let ids = 0;
  let rules: ActiveRule[] = [];
  let counts = zeroCounts();
  const activate = (rule: FaultRule): ActiveRule => ({
    rule,
    id: ids++,
    left: rule.times ?? Number.POSITIVE_INFINITY,
    rolls: new Map(),
  });
  const replace = (next: readonly FaultRule[]) => {
    const checked = checkRules(next);
    ids = 0;
    rules = checked.map(activate);
  };
  /**
   * The random number generator for one decision of a fault rule. Each combination of rule, method
   * and resource has its own sequence, so the same seed gives the same faults even when calls race.
   */
  const randomFor = (
    { id, rolls }: ActiveRule,
    kind: FaultKind,
    { rpc = '', resource }: FaultSite,
  ) => {
    const place = `${kind} ${rpc} ${resource}`;
    const roll = (rolls.get(place) ?? 0) + 1;
    rolls.set(place, roll);
    return seededRandom(hashOf(`${plan.seed} ${id} ${place} ${roll}`));
  };
  replace(plan.rules);
  return {
    seed: plan.seed,
    roll(kind, site) {
      for (const entry of rules) {
        const { rule } = entry;
        if (rule.kind !== kind || entry.left <= 0) continue;
        if (!matchesRpc(rule, site.rpc)) continue;
        if (rule.resource !== undefined && !site.resource.includes(rule.resource)) continue;
        const random = randomFor(entry, kind, site);
        if (random() >= (rule.probability ?? 1)) continue;
        entry.left -= 1;
        counts[kind] += 1;
        const delayMs = rule.delayMs ?? 0;
        return { kind, delayMs: kind === 'reorder' ? delayMs * (0.1 + 0.9 * random()) : delayMs };
      }
      return undefined;
    },
    add(rule) {
      checkRules([rule]);
      const entry = activate(rule);
      rules = [entry, ...rules];
      return () => {
        rules = rules.filter((other) => other !== entry);
      };
    },
    replace,
    rules: () =>
      rules
        .filter(({ left }) => left > 0)
        .map(({ rule, left }) => (rule.times === undefined ? rule : { ...rule, times: left })),
    reset() {
      replace(plan.rules);
      counts = zeroCounts();
    },
    counts: () => ({ ...counts }),
  };
}

const zeroCounts = () =>
  Object.fromEntries(Object.keys(faultKinds).map((kind) => [kind, 0])) as Record<FaultKind, number>;

/** Hashes a string with FNV-1a. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index++)
    hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return hash >>> 0;
}

/**
 * A seeded generator of numbers from 0 to 1 (Mulberry32). The same seed gives the same sequence on
 * every platform.
 */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296;
  };
}
