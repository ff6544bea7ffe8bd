import { invalid } from '../shared/core/errors.ts';
import { accountName, queuePattern as queue, queueName, topicPattern as topic, topicName } from '../shared/core/names.ts';
import { bare, type Environment } from '../shared/core/options.ts';

export type Deployable = 'dedup' | 'delay' | 'fifo' | 'appengine' | 'release';
/** A reader of these settings: a deployable, a CLI command, or the library's `connect`. */
export type Program =
  | Deployable
  | 'redrive'
  | 'relay'
  | 'fifoCommand'
  | 'statusCommand'
  | 'delayCommand'
  | 'doctor'
  | 'console'
  | 'connect';

/** As an error names a program, where that differs from its key. */
const programNames: Partial<Record<Program, string>> = {
  statusCommand: 'this command',
  fifoCommand: 'the fifo command',
  delayCommand: 'the delay command',
};

type Setting = {
  readonly about: string;
  /** Programs that do not start without it. */
  readonly requiredBy?: readonly Program[];
  readonly default?: string;
  /** The allowed values, case-insensitive. */
  readonly oneOf?: readonly string[];
  /** A comma-separated list; white space around the commas is ignored. */
  readonly isList?: true;
  /** Starts with a case-insensitive keyword, alone or followed by a colon. */
  readonly hasKind?: true;
  /** Surrounding white space and quotes are part of the value. */
  readonly isVerbatim?: true;
  readonly pattern?: RegExp;
  /** A program may have this variable for its own data, so it is validated only where it is used. */
  readonly isShared?: true;
};

export { queueName, topicName };

const origin = /^(https:\/\/[A-Za-z0-9.-]+|http:\/\/(localhost|127\.0\.0\.1|\[::1\]))(:\d{1,5})?$/;

/** Every string setting of the deployables (**wire**). Numeric settings are in the option tables of their features. */
export const settings = {
  GOOGLE_CLOUD_PROJECT: {
    about: 'Project of every resource.',
    requiredBy: [
      'dedup',
      'delay',
      'fifo',
      'appengine',
      'release',
      'redrive',
      'relay',
      'fifoCommand',
      'statusCommand',
      'delayCommand',
      'connect',
    ],
  },
  FIRESTORE_DATABASE: { about: 'Firestore database.', default: '(default)' },
  COLLECTION_PREFIX: { about: "Put in front of every collection's name.", default: '', pattern: /^[\w-]{0,64}$/ },
  DATABASE_URL: {
    about: 'URL of the Postgres database. A deployable uses it only with `STORE=postgres`; may hold user and password.',
    isShared: true,
  },
  DATABASE_SCHEMA: { about: "Postgres schema of the toolkit's tables; `pubsub_toolkit` when absent.", isShared: true },
  CONSUMER: {
    about: 'Name under which keys and positions are kept; never shared between consumers.',
    requiredBy: ['dedup', 'fifo'],
    // Normalising the name would orphan existing keys and cursors.
    isVerbatim: true,
  },
  DEAD_LETTER_TOPIC: {
    about: 'Topic for what can never be handled; without it such a message is logged as an error and ends.',
    pattern: topicName,
  },
  SINK: { about: 'Where a message goes: `topic:NAME`, `https://…` or `module:./path.js`.', requiredBy: ['dedup', 'fifo'], hasKind: true },
  SINK_IDEMPOTENCY_KEY: {
    about:
      'How an `https://` sink is sent its key: as it is (`plain`), or as the quoted text that the draft of the header wants (`quoted`).',
    default: 'plain',
    oneOf: ['plain', 'quoted'],
  },
  SUBSCRIPTION: {
    about: 'The subscription that pushes here. `dedup` and `fifo` check its times against the lease and the lifetime of keys.',
  },
  STORE: {
    about:
      'Where dedup keys live; `two-tier`: Redis in front, Firestore decides. `postgres`: the database at `DATABASE_URL` holds everything, in place of Firestore.',
    default: 'firestore',
    oneOf: ['firestore', 'redis', 'two-tier', 'postgres'],
  },
  DEDUP_MODE: {
    about:
      '`lease`: claim, run, end. `inbox`: the handler writes in the transaction that records the message (module sinks). `shadow`: counts what it would not run, and runs it. `off`: fifo alone, and `DEDUP_KEY` means nothing.',
    default: 'lease',
    oneOf: ['lease', 'inbox', 'shadow', 'off'],
  },
  DEDUP_KEY: {
    about:
      'What makes two messages the same: `message-id`, `cloudevent`, `attribute:NAME,…`, `payload` or `payload:JSONPATH;…`; else `ptk-key`, CloudEvents ids or the message id.',
    hasKind: true,
  },
  DEDUP_FINGERPRINT: {
    about:
      'What two messages under one key must agree in, or the second is a dead letter: their `data`, the whole `message` with its attributes, `payload:JSONPATH;…`, or `none`.',
    default: 'data',
    hasKind: true,
    pattern: /^(data|message|none|payload:.+)$/s,
  },
  DEDUP_MISSING_KEY: {
    about: 'A message without that key is a dead letter, or runs without dedup.',
    default: 'dead-letter',
    oneOf: ['dead-letter', 'run'],
  },
  DEDUP_ON_OUTAGE: {
    about: 'While the store is down messages are given back (`closed`), or run without dedup (`open`).',
    default: 'closed',
    oneOf: ['closed', 'open'],
  },
  DEDUP_EFFECTS: {
    about: '`external`: a run that died is not run again before `reconcile`, an export of the module sink, has said what became of it.',
    default: 'internal',
    oneOf: ['internal', 'external'],
  },
  FIFO_EARLY: {
    about: 'An early message is stored and acked until its turn (`park`), or given back, which is a delivery attempt each time (`nack`).',
    default: 'park',
    oneOf: ['park', 'nack'],
  },
  FIFO_ON_POISON: {
    about:
      'A number that failed `FIFO_MAX_ATTEMPTS` times stops its stream (`block`), or the stream goes on without it (`dead-letter`), or goes on to `FIFO_LANE_TOPIC` (`divert`).',
    default: 'block',
    oneOf: ['block', 'dead-letter', 'divert'],
  },
  FIFO_LANE_TOPIC: {
    about: 'Where the numbers of a stream go, in their order, once `FIFO_ON_POISON=divert` has diverted it.',
    pattern: topicName,
  },
  FIFO_ON_NEW_EPOCH: {
    about:
      "Numbers of a publisher's new counter stop their stream until an operator has looked (`block`), or it follows at once (`follow`).",
    default: 'block',
    oneOf: ['block', 'follow'],
  },
  FIFO_START_AT: {
    about: 'The number that the consumer starts with in a stream that it has not seen, or `first-seen`.',
    default: '1',
    hasKind: true,
    pattern: /^([1-9]\d{0,14}|first-seen)$/,
  },
  FIFO_ON_GAP: {
    about: 'A missing number that no outbox entry knows (of a publisher in `direct` mode) is reported, or passed over (`skip`).',
    default: 'report',
    oneOf: ['report', 'skip'],
  },
  REDIS_URL: {
    about: 'URL of the Redis (6 or later) or Valkey that keeps dedup keys, with `STORE=redis` or `two-tier`; may hold user and password.',
    hasKind: true,
    pattern: /^rediss?:\/\/./,
  },
  REDIS_CLUSTER: { about: 'Whether `REDIS_URL` is a node of a cluster.', default: 'off', oneOf: ['on', 'off'] },
  REDIS_CA_FILE: { about: 'PEM file of the CA that signed the certificate of Redis.' },
  TASK_QUEUES: {
    about: 'Full names of the queues that hold delayed messages, comma-separated.',
    requiredBy: ['delay', 'appengine', 'release'],
    isList: true,
    pattern: new RegExp(`^${queue}(,${queue})*$`),
  },
  DRAINING_QUEUES: {
    about:
      'Full names of queues that are being emptied, comma-separated: they get no new tasks, and the release goes on to take the calls of their old ones.',
    isList: true,
    pattern: new RegExp(`^${queue}(,${queue})*$`),
  },
  DELAY_LEDGER: {
    about:
      'Every delayed message has an entry in the ledger (`all`), or those with a `ptk-delay-id` alone (`ids`): the others cannot be corrected then, and are gone with their tasks.',
    default: 'all',
    oneOf: ['ids', 'all'],
  },
  DELAY_MODE: {
    about: 'A task calls the release (`handler`), or publishes by itself in the name of `RELEASE_ACCOUNT` (`handler-less`).',
    default: 'handler',
    oneOf: ['handler', 'handler-less'],
  },
  RELEASE_URL: {
    about:
      'Where the release runs, if not on App Engine: tasks call it with an OIDC token of `RELEASE_ACCOUNT`, and it takes no other calls (on App Engine it still takes App Engine tasks).',
    hasKind: true,
    pattern: origin,
  },
  DRAINING_RELEASE_URL: {
    about:
      'Own URL of a release function that is being replaced: it takes the tasks for this URL, and creates new ones for the other release.',
    hasKind: true,
    pattern: origin,
  },
  RELEASE_ACCOUNT: {
    requiredBy: ['release'],
    about: 'Service account that tasks speak for, with `RELEASE_URL` or `DELAY_MODE=handler-less`.',
    pattern: accountName,
  },
  PUSH_AUDIENCE: { about: 'Audience of the OIDC tokens that `receive` and `work` accept, with `PUSH_ACCOUNT`.', pattern: /^\S+$/ },
  PUSH_ACCOUNT: {
    about: 'Service account whose OIDC tokens `receive` and `work` accept, with `PUSH_AUDIENCE`.',
    pattern: accountName,
  },
  RELEASE_SERVICE: {
    about: 'App Engine service that releases; the default service when absent. For commands it overrides the registered release.',
    pattern: /^[a-z][a-z0-9-]{0,62}$/,
  },
  TARGET_TOPICS: {
    about: 'Topics that a message may name in `ptk-target` instead of `FINAL_TOPIC`, comma-separated.',
    isList: true,
    pattern: new RegExp(`^${topic}(,${topic})*$`),
  },
  FINAL_TOPIC: { about: 'Topic of messages that are due.', requiredBy: ['delay', 'appengine', 'release'], pattern: topicName },
  PROBE_TOPIC: {
    about: 'Topic for the probes of `doctor --live`, with `probe` in its name and one pull subscription of the same name.',
    pattern: topicName,
  },
  PROBE_TIMEOUT_MS: {
    about: 'How long the check at startup, and each request of `doctor`, waits for a service: a whole number of ms from 1 to 999999.',
    default: '5000',
    pattern: /^[1-9]\d{0,5}$/,
  },
  ERROR_DETAILS: {
    about: "Whether a stored failure has the message and stack of the handler's error, which may quote a payload.",
    default: 'off',
    oneOf: ['on', 'off'],
  },
  LOG_LEVEL: { about: 'Least severity that is logged.', default: 'info', oneOf: ['debug', 'info', 'warn', 'error'] },
} as const satisfies Record<string, Setting>;

/** Values that make no sense in inbox mode, where the effect and the record commit together. */
const leaseModeOnly = { DEDUP_MISSING_KEY: 'run', DEDUP_ON_OUTAGE: 'open', DEDUP_EFFECTS: 'external' };

export type SettingName = keyof typeof settings;
export type Settings = { readonly [Name in SettingName]: string };

/**
 * Reads and validates all settings. An unset optional setting without a default is an empty string.
 * @throws INVALID_SETTINGS naming the variable, its value and the allowed values
 */
export function readSettings(program: Program, environment: Environment): Settings {
  const values: Record<string, string> = {};
  for (const [name, setting] of Object.entries<Setting>(settings)) {
    const given = environment[name] ?? '';
    const value = normalise(setting, given) || setting.default || '';
    if (value === '' && setting.requiredBy?.includes(program))
      throw invalid(`${name} is not set; ${programNames[program] ?? program} needs it. ${setting.about}`);
    if (!setting.isVerbatim && !setting.isShared && trailingComment.test(value))
      throw invalid(
        `${name} is "${withoutSecret(value).replace(/#.*/s, '#…')}": what begins with # is a part of it here, and no remark; take it out`,
      );
    if (value !== '' && setting.oneOf && !setting.oneOf.includes(value))
      throw invalid(`${name} is "${given}"; it must be one of ${setting.oneOf.join(', ')}`);
    if (value !== '' && setting.pattern && !setting.pattern.test(value))
      throw invalid(`${name} is "${withoutSecret(value)}", which is not of its form. ${setting.about}`);
    values[name] = value;
  }
  if (values.FIFO_ON_POISON === 'divert' && values.FIFO_LANE_TOPIC === '')
    throw invalid('FIFO_LANE_TOPIC is not set; FIFO_ON_POISON=divert needs it');
  for (const [name, value] of [
    ['DELAY_MODE', 'handler-less'],
    ['RELEASE_URL', values.RELEASE_URL],
  ] as const)
    if (value && values[name] === value && values.RELEASE_ACCOUNT === '')
      throw invalid(`RELEASE_ACCOUNT is not set; ${name}=${value} needs it`);
  if (values.DELAY_MODE === 'handler-less' && environment.DELAY_LEDGER && values.DELAY_LEDGER === 'all')
    throw invalid('DELAY_LEDGER=all needs DELAY_MODE=handler: a task that publishes by itself asks no ledger');
  const usesRedis = values.STORE === 'redis' || values.STORE === 'two-tier';
  if (usesRedis && values.REDIS_URL === '') throw invalid(`REDIS_URL is not set; STORE=${values.STORE} needs it`);
  if (usesRedis && values.DEDUP_MODE === 'inbox')
    throw invalid('DEDUP_MODE=inbox needs STORE=firestore or postgres: effect and record commit in one transaction');
  if (values.DEDUP_MODE === 'inbox')
    for (const [name, value] of Object.entries(leaseModeOnly))
      if (values[name] === value)
        throw invalid(`${name}=${value} needs DEDUP_MODE=lease: in an inbox effect and record are one transaction`);
  return values as Settings;
}

/** A trailing comment left by an env file parser that does not support them. A `#` after a quote or bracket belongs to a JSONPath. */
const trailingComment = /^[^\s'"[]*\s+#/;

/** A warning if the consumer name looks mistyped. The name is still used unchanged, because keys may already be stored under it. */
export function doubtAbout({ CONSUMER }: Pick<Settings, 'CONSUMER'>): string | undefined {
  if (CONSUMER === bare(CONSUMER)) return undefined;
  return `CONSUMER is ${JSON.stringify(CONSUMER)}, white space and quotes included: its keys stand under that name, and are lost with another spelling`;
}

/** Normalises a variable's value, undoing what a shell, an editor or YAML did to it. */
function normalise({ isVerbatim, isList, hasKind, oneOf }: Setting, given: string): string {
  if (isVerbatim) return given;
  const value = bare(given);
  if (isList) return value.split(',').map(bare).join(',');
  if (hasKind) return value.replace(/^[a-z-]+(:\s*|$)/i, (kind) => kind.trim().toLowerCase());
  if (!oneOf) return value;
  const choice = value.toLowerCase();
  return (oneOf.includes('on') && booleanAliases.get(choice)) || choice;
}

/** YAML turns `on` into `true`. */
const booleanAliases: ReadonlyMap<string, string> = new Map([
  ...['true', 'yes', '1'].map((word) => [word, 'on'] as const),
  ...['false', 'no', '0'].map((word) => [word, 'off'] as const),
]);

/** Redacts the password or token that a URL may contain, even if the URL is malformed. */
export const withoutSecret = (text: string): string => text.replace(/^.*@/s, '…@').replace(/(\?[^=]*=).*$/s, '$1…');
