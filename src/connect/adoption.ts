import type { ConsumerConfig } from '../runtime/consume/layers.ts';
import { type Delivered, toDelivered } from '../runtime/context/message.ts';
import { invalid } from '../shared/core/errors.ts';
import { tryParseJson } from '../shared/core/json.ts';
import { checkValue, type Hints, is, type Shape } from '../shared/core/option-checks.ts';
import { defaultFingerprintFor, keyRulesOf } from '../shared/dedup/keys/key-rules.ts';
import type { Reconcile } from '../shared/dedup/run.ts';

/**
 * The options of `subscribe` for topics whose publishers do not use the toolkit, and for handlers
 * that call other services.
 */
export type AdoptionOptions = {
  /**
   * Derives the deduplication key. Pass a function from `pubsub-toolkit/keys`, such as
   * `payloadKey('$.id')`, or any synchronous function. If it throws, the message becomes a dead
   * letter. If it returns `undefined`, the default key is used.
   * @default the publisher's key, the CloudEvents ids, or the message id
   */
  readonly key?: ((message: Delivered) => string | undefined) | undefined;
  /**
   * Derives a value that must be equal for messages with the same key. If it differs, the later
   * message becomes a dead letter. Here `json()` rounds an integer that is too large for a `number`.
   * @default a hash of the body, unless the `key` helper brings its own fingerprint
   */
  readonly fingerprint?: ((message: Delivered) => string) | undefined;
  /**
   * Shadow mode: handles duplicates and conflicts too, and reports them in logs, metrics and
   * `health()`.
   * @default `false`
   */
  readonly shadow?: boolean | undefined;
  /**
   * While the deduplication store is down, messages wait (`closed`) or are handled without
   * deduplication (`open`). `open` cannot be combined with `transaction`.
   * @default `'closed'`
   */
  readonly onOutage?: 'closed' | 'open' | undefined;
  /**
   * With `external`, an attempt whose process crashed is repeated only if `reconcile` allows it. If
   * its outcome stays unknown, the message becomes a dead letter. `external` cannot be combined
   * with `transaction`.
   * @default `'internal'`
   */
  readonly effects?: 'internal' | 'external' | undefined;
  /** Determines whether a crashed attempt had its side effect. Requires `effects: 'external'`. */
  readonly reconcile?: Reconcile | undefined;
  /**
   * Limits how many handler calls this process starts per second: 0.01 to 10,000. With
   * `shared: true`, the limit applies to all workers of the subscription together, and needs a
   * database.
   * @default no limit
   */
  readonly rate?: { readonly perSecond: number; readonly shared?: boolean | undefined } | undefined;
};

const ruleOfMessage = is.rule(
  'a function of the message that is not async, such as those of pubsub-toolkit/keys',
  (value) =>
    typeof value === 'function' && Reflect.get(value, Symbol.toStringTag) !== 'AsyncFunction',
);
const perSecond = is.rule(
  'a number from 0.01 to 10000',
  (value) => typeof value === 'number' && value >= 0.01 && value <= 10_000,
);

export const adoptionShape: Shape<AdoptionOptions> = {
  key: ruleOfMessage,
  fingerprint: ruleOfMessage,
  shadow: is.boolean,
  onOutage: is.oneOf('closed', 'open'),
  effects: is.oneOf('internal', 'external'),
  reconcile: is.function,
  rate: {
    ...is.object({ perSecond, shared: is.boolean }),
    must: `{ perSecond }, with ${perSecond.must}`,
  },
};

export const adoptionHints: Hints = {
  keyOf: 'Use the option key of subscribe',
  fingerprintOf: 'Use the option fingerprint of subscribe',
  onMissingKey: 'Return undefined from the key function to use the default key',
};

type Given = AdoptionOptions & {
  readonly transaction?: boolean | undefined;
  readonly fifo?: { readonly commitEvery?: number } | undefined;
};

/**
 * @param options already validated individually
 * @throws INVALID_SETTINGS for an unsupported combination
 */
export function checkAdoption(
  call: string,
  { transaction, onOutage, effects, reconcile, shadow, rate, fifo }: Given,
): void {
  if (transaction && onOutage === 'open')
    throw invalid(
      `${call}: onOutage: 'open' does not work with transaction: true, whose handler needs the store; remove one of them`,
    );
  if (transaction && (effects === 'external' || reconcile))
    throw invalid(
      `${call}: ${reconcile ? 'reconcile' : "effects: 'external'"} does not work with transaction: true, which may run the handler again at any time; remove one of them`,
    );
  if (reconcile && effects !== 'external')
    throw invalid(`${call}: reconcile is called only with effects: 'external'; set that too`);
  if (shadow && (effects === 'external' || (onOutage === 'closed' && !transaction)))
    throw invalid(
      `${call}: ${effects === 'external' ? "effects: 'external'" : "onOutage: 'closed'"} does not work with shadow: true, which runs every message; set it when you remove shadow`,
    );
  if (!rate) return;
  checkValue(call, 'rate.perSecond', rate.perSecond, perSecond);
  if (transaction && rate.shared && (fifo?.commitEvery ?? 1) > 1)
    throw invalid(
      `${call}: fifo.commitEvery must be 1 with rate.shared, or a transaction would stay open during the turns of other workers`,
    );
  const most = Math.max(Math.floor(rate.perSecond), 1);
  if (transaction && (fifo?.commitEvery ?? 1) > most)
    throw invalid(
      `${call}: fifo.commitEvery must be from 1 to ${most} at this rate.perSecond, or a transaction would wait for the rate`,
    );
}

/** The part of a consumer's configuration that these options set. */
export function adoptionOf({
  key,
  fingerprint,
  shadow,
  onOutage,
  effects,
  reconcile,
}: Given): Pick<ConsumerConfig, 'keys' | 'lease'> {
  const lease = {
    ...(shadow && { shadow }),
    ...(onOutage && { onOutage }),
    ...(effects && { effects }),
    ...(reconcile && { reconcile }),
  };
  if (!key && !fingerprint) return { lease };
  const keys = keyRulesOf({
    key: key && ((message) => key(toDelivered(message))),
    fingerprint: fingerprint && ((message) => fingerprint(withRoundedJson(toDelivered(message)))),
    defaultFingerprint: defaultFingerprintFor(key),
  });
  return { keys, lease };
}

/** A fingerprint is compared with stored ones, so it sees large integers as `JSON.parse` does. */
function withRoundedJson(message: Delivered): Delivered {
  const exact = message.json;
  const json = () => {
    const rounded = tryParseJson(message.text());
    // The exact parser names the fault of an invalid body.
    return rounded === undefined ? exact() : rounded;
  };
  return Object.defineProperties(message, { json: { value: json }, value: { get: json } });
}
