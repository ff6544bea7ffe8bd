import type { ConsumerConfig } from '../runtime/consumer.ts';
import { type Delivered, delivered } from '../runtime/message.ts';
import { invalid } from '../shared/core/errors.ts';
import type { Message } from '../shared/core/message.ts';
import { checkValue, type Hints, is, type Shape } from '../shared/core/option-checks.ts';
import type { Environment } from '../shared/core/options.ts';
import { asPublished } from '../shared/dead-letters/retries.ts';
import type { Reconcile } from '../shared/dedup/run.ts';
import { fingerprintSuiting, keyRulesOf } from '../shared/keys/key-rules.ts';
import { pullOptions } from '../shared/transports/pull.ts';

/** The options of `subscribe` for topics whose publishers do not use the toolkit, and for handlers that call other services. */
export type AdoptionOptions = {
  /**
   * What makes two messages the same: a rule of `pubsub-toolkit/keys`, such as `payloadKey('$.id')`, or your own function. If it throws, the message is
   * a dead letter; if it returns `undefined`, the default key is used.
   */
  readonly key?: ((message: Delivered) => string | undefined) | undefined;
  /** What two messages with one key must agree in, or the second is a dead letter. By default their data. */
  readonly fingerprint?: ((message: Delivered) => string) | undefined;
  /** Runs duplicates and conflicts too, and reports them in the log, the meter and `health()`. */
  readonly shadow?: boolean | undefined;
  /** While the store of the keys is down, messages wait (`closed`, the default) or run without deduplication (`open`). Not `open` in a transaction. */
  readonly onOutage?: 'closed' | 'open' | undefined;
  /** `external`: a run whose process died is not repeated unless `reconcile` says so; otherwise its message is a dead letter. Not in a transaction. */
  readonly effects?: 'internal' | 'external' | undefined;
  /** With `effects: 'external'`: finds out whether the run that died had its effect. */
  readonly reconcile?: Reconcile | undefined;
  /** The most starts of the handler in a second, in this process: from 0.01 to 10,000. */
  readonly rate?: { readonly perSecond: number } | undefined;
};

const ruleOfMessage = is.rule(
  'a function of the message that is not async, such as those of pubsub-toolkit/keys',
  (value) => typeof value === 'function' && Reflect.get(value, Symbol.toStringTag) !== 'AsyncFunction',
);
const perSecond = is.rule('a number from 0.01 to 10000', (value) => typeof value === 'number' && value >= 0.01 && value <= 10_000);

export const adoptionShape: Shape<AdoptionOptions> = {
  key: ruleOfMessage,
  fingerprint: ruleOfMessage,
  shadow: is.boolean,
  onOutage: is.oneOf('closed', 'open'),
  effects: is.oneOf('internal', 'external'),
  reconcile: is.function,
  rate: { ...is.object({ perSecond }), must: `{ perSecond }, with ${perSecond.must}` },
};

export const adoptionHints: Hints = {
  keyOf: 'Use the option key of subscribe',
  fingerprintOf: 'Use the option fingerprint of subscribe',
  onMissingKey: 'Let the function key return undefined: the message then has its default key',
};

type Given = AdoptionOptions & {
  readonly transaction?: boolean | undefined;
  readonly fifo?: { readonly commitEvery?: number } | undefined;
  readonly pull?: { readonly maxExtensionMs?: number } | undefined;
};

/** @param options each valid by itself @throws INVALID_SETTINGS for a combination that cannot be honoured */
export function checkAdoption({ transaction, onOutage, effects, reconcile, rate, fifo, pull }: Given): void {
  if (transaction && onOutage === 'open')
    throw invalid("subscribe: onOutage: 'open' does not work with transaction: true, whose handler needs the store; remove one of them");
  if (transaction && (effects === 'external' || reconcile))
    throw invalid(
      `subscribe: ${reconcile ? 'reconcile' : "effects: 'external'"} does not work with transaction: true, which may run the handler again at any time; remove one of them`,
    );
  if (reconcile && effects !== 'external') throw invalid("subscribe: reconcile is called only with effects: 'external'; set that too");
  if (!rate) return;
  checkValue('subscribe', 'rate.perSecond', rate.perSecond, perSecond);
  const most = Math.max(Math.floor(rate.perSecond), 1);
  if (transaction && (fifo?.commitEvery ?? 1) > most)
    throw invalid(`subscribe: fifo.commitEvery must be from 1 to ${most} at this rate.perSecond, or a transaction would wait for the rate`);
  // The window holds two messages at the least.
  const leastMs = Math.ceil(3_000 / rate.perSecond);
  if ((pull?.maxExtensionMs ?? pullOptions.maxExtensionMs.default) < leastMs)
    throw invalid(
      `subscribe: pull.maxExtensionMs must be at least ${leastMs} at this rate.perSecond, or deliveries expire while they wait`,
    );
}

const variables = {
  DEDUP_KEY: 'key',
  DEDUP_FINGERPRINT: 'fingerprint',
  DEDUP_MISSING_KEY: 'key',
  DEDUP_ON_OUTAGE: 'onOutage',
  DEDUP_EFFECTS: 'effects',
} as const;
const optionsOfMode: Readonly<Record<string, 'shadow' | 'transaction'>> = { shadow: 'shadow', inbox: 'transaction' };

/** The functions' variables that are set although `subscribe` does not read them, each with the option to set instead. */
export function ignoredAdoptionVariables(environment: Environment, options: Given): Record<string, string> {
  const pairs = [...Object.entries(variables), ['DEDUP_MODE', optionsOfMode[environment.DEDUP_MODE ?? '']] as const];
  return Object.fromEntries(
    pairs.flatMap(([name, option]) => (option && environment[name] && options[option] === undefined ? [[name, option]] : [])),
  );
}

/** Options that take effect only once `shadow` is removed. They are not refused: a trial should run with the final options. */
export const idleInShadow = ({ shadow, onOutage, effects, transaction }: Given): string[] =>
  shadow ? [...(onOutage === 'closed' && !transaction ? ['onOutage'] : []), ...(effects === 'external' ? ['effects'] : [])] : [];

/** The part of a consumer's configuration that these options set. */
export function adoptionOf({ key, fingerprint, shadow, onOutage, effects, reconcile }: Given): Pick<ConsumerConfig, 'keys' | 'lease'> {
  const lease = { ...(shadow && { shadow }), ...(onOutage && { onOutage }), ...(effects && { effects }), ...(reconcile && { reconcile }) };
  if (!key && !fingerprint) return { lease };
  // The layers get a retried dead letter without its sequence number, which a rule may read.
  const keys = keyRulesOf({
    key: key && ((message: Message) => key(delivered(asPublished(message)))),
    fingerprint: fingerprint && ((message: Message) => fingerprint(delivered(asPublished(message)))),
    defaultFingerprint: fingerprintSuiting(key),
  });
  return { keys, lease };
}
