/** A flag's type, and its description for help and completion. */
export type Flag = {
  readonly type: 'string' | 'boolean';
  readonly multiple?: boolean;
  readonly default?: string;
  /** The value's placeholder in help. */
  readonly value?: string;
  /** Makes the value optional: the value of the flag when it is given alone. */
  readonly bare?: string;
  readonly about: string;
  /** Offered by completion; the command validates the value itself. */
  readonly choices?: readonly string[];
};
export type Flags = Readonly<Record<string, Flag>>;

export type CommandDefinition = {
  readonly about: string;
  /** Positional arguments in Commander's notation, such as `<stream>`. */
  readonly operands?: string;
  readonly flags: Flags;
  /** Flags that are accepted but have no effect here; help omits them. */
  readonly hidden?: readonly string[];
  readonly notes?: string;
  readonly examples: readonly (readonly [line: string, effect: string])[];
  readonly verbs?: Readonly<Record<string, CommandDefinition>>;
  /** A verb is required; `flags` then lists the flags of all verbs. */
  readonly needsVerb?: true;
  /** A value may start with a single dash without `=`, as in `--rate -5`. */
  readonly allowsDashValues?: true;
  /** The progress text of a slow command. Absent for servers and for commands that finish at once. */
  readonly activity?: string;
};

const json = { type: 'boolean', about: 'one line of JSON, and a failure as {"error":{"code","message"}}' } as const;
const repeatable = { type: 'string', multiple: true } as const;

const databaseFlags = {
  'database-url': { type: 'string', value: 'URL', about: 'or DATABASE_URL: the Postgres database, in place of Firestore' },
  'database-schema': { type: 'string', value: 'NAME', about: 'or DATABASE_SCHEMA: its schema for the toolkit (pubsub_toolkit)' },
} as const satisfies Flags;
const databaseFlagNames = Object.keys(databaseFlags);

const portFlags = {
  'pubsub-port': { type: 'string', default: '8085', value: 'N', about: 'port of Pub/Sub; 0 takes any free one' },
  'firestore-port': { type: 'string', default: '8080', value: 'N', about: 'port of Firestore' },
  'tasks-port': { type: 'string', default: '8123', value: 'N', about: 'port of Cloud Tasks' },
} as const satisfies Flags;

const dataDir = { type: 'string', value: 'DIR' } as const;

export const emulatorFlags = {
  ...portFlags,
  'app-engine-url': { type: 'string', value: 'URL', about: 'where App Engine tasks go' },
  'data-dir': { ...dataDir, about: 'keeps all state, written before each call is answered' },
  'firestore-indexes': { type: 'string', value: 'FILE', about: 'firestore.indexes.json; a query without its composite index is refused' },
  strict: { type: 'boolean', about: 'enforces indexes and IAM, and answers some pulls without messages' },
  accounts: {
    type: 'string',
    value: 'FILE',
    about: 'with --strict: JSON array of { email, grants, ports }; each account gets its own ports',
  },
  'print-permissions': { type: 'boolean', about: 'with --strict: prints the permissions that were used and denied when it ends' },
  ordering: {
    type: 'string',
    default: 'batch',
    value: 'HOW',
    about: 'strict: one message of an ordering key at a time',
    choices: ['batch', 'strict'],
  },
  time: {
    type: 'string',
    default: 'real',
    value: 'HOW',
    about: 'manual: time stands still until POST /time {"advanceMs":N}',
    choices: ['real', 'manual'],
  },
  faults: { type: 'string', value: 'FILE', about: 'JSON array of fault rules' },
  seed: { type: 'string', value: 'N', about: 'the same seed gives the same faults; without one it is drawn and printed' },
  host: {
    type: 'string',
    default: '127.0.0.1',
    value: 'ADDRESS',
    about: 'where it listens; 0.0.0.0 for other containers. It asks nobody for a password',
  },
  'allow-host': {
    type: 'string',
    multiple: true,
    value: 'NAME',
    about: 'a name by which programs call its HTTP, beside those of this machine and of containers; may be repeated',
  },
  json: { ...json, about: 'the addresses as one line of JSON' },
} as const satisfies Flags;

const emulatorEnvFlags = {
  ...portFlags,
  'data-dir': { ...dataDir, about: 'the variables of the emulator that uses this folder' },
} as const satisfies Flags;

const redriveFlags = {
  subscription: { type: 'string', value: 'NAME', about: 'the subscription of the dead letters; needed' },
  list: { type: 'boolean', about: 'shows them, and decides nothing' },
  as: {
    type: 'string',
    value: 'HOW',
    about:
      'accept-new sends their messages again, each to run once: in its stream where it had a number, and in place of what is done under its key. keep-old drops conflicts and abandoned runs, so that the result under their key stands; a message that failed every attempt only with --reason attempts, --key or --message-id',
    choices: ['accept-new', 'keep-old'],
  },
  reason: { ...repeatable, value: 'R', about: 'only letters with this reason; may be repeated' },
  source: { ...repeatable, value: 'SUBSCRIPTION', about: 'only letters that come from it; may be repeated' },
  key: { ...repeatable, value: 'KEY', about: 'only letters with this key; may be repeated' },
  'message-id': { ...repeatable, value: 'ID', about: 'of a letter, or of the message that it first was; may be repeated' },
  'older-than': { type: 'string', value: 'AGE', about: 'since the message was first published, such as 90s, 15m, 2h or 3d' },
  limit: { type: 'string', value: 'N', about: 'how many at most' },
  topic: {
    type: 'string',
    value: 'TOPIC',
    about: 'where the message is published; else on the topic that it came from, whose other subscribers get it too',
  },
  consumer: { type: 'string', value: 'NAME', about: 'or CONSUMER: whose attempts begin anew, where the letter does not say' },
  store: { type: 'string', value: 'STORE', about: 'or STORE: where the keys are', choices: ['firestore', 'redis', 'two-tier', 'postgres'] },
  ...databaseFlags,
  'dry-run': { type: 'boolean', about: 'prints what would become of each, and changes nothing' },
  json: { ...json, about: 'a line of JSON for each letter' },
} as const satisfies Flags;

const fifoFlags = {
  consumer: { type: 'string', value: 'NAME', about: 'or CONSUMER: whose position in the stream' },
  number: { type: 'string', value: 'N', about: 'the next number, which is passed over; needed' },
  from: { type: 'string', value: 'N', about: 'the first number that is handled again; needed' },
  to: { type: 'string', value: 'N', about: 'the number behind which it goes on' },
  epoch: { type: 'string', value: 'E', about: "the publisher's counter; else the one that waits" },
  'dead-letter-topic': { type: 'string', value: 'TOPIC', about: 'or DEAD_LETTER_TOPIC: where the message goes, if it is parked' },
  force: {
    type: 'boolean',
    about: 'takes the stream from the process that holds it, whose effect may have happened',
  },
  ...databaseFlags,
  json,
} as const satisfies Flags;

const delayFlags = {
  rate: { type: 'string', value: 'R', about: 'messages a second; needed' },
  queues: { type: 'string', value: 'N', about: 'the number of queues' },
  hours: { type: 'string', value: 'N', about: 'how many hours of lateness to show (24)' },
  state: { type: 'string', value: 'STATE', about: 'which messages to list (pending)', choices: ['pending', 'releasing', 'fired', 'cancelled'] },
  at: { type: 'string', value: 'INSTANT', about: 'now, or an RFC 3339 time such as 2026-01-31T09:30:00Z; required' },
  generation: { type: 'string', value: 'N', about: 'refuses if the message no longer has the generation that get or list showed' },
  ...databaseFlags,
  json,
} as const satisfies Flags;

export const stores = ['firestore', 'redis', 'two-tier', 'inbox'] as const;
export const orders = ['outbox', 'compact', 'direct'] as const;
export const delays = ['ledger', 'no-ledger', 'handler-less'] as const;

export const planFlags = {
  rate: { type: 'string', value: 'R', about: 'messages a second, or such as 600/min or 2M/day; needed' },
  size: { type: 'string', default: '1kB', value: 'B', about: 'of a message, in bytes or such as 4kB' },
  order: {
    type: 'string',
    bare: 'outbox',
    value: 'HOW',
    about: 'in order: outbox (the default), compact or direct',
    choices: orders,
  },
  streams: { type: 'string', value: 'N', about: 'how many streams share the rate at a time (1)' },
  delay: { type: 'string', bare: '1h', value: 'TIME', about: 'later: how long a message waits, such as 90s or 3d (1h)' },
  'delay-mode': { type: 'string', value: 'HOW', about: 'ledger (the default), no-ledger or handler-less', choices: delays },
  queues: { type: 'string', value: 'N', about: 'how many queues there are (1)' },
  store: {
    type: 'string',
    default: 'firestore',
    value: 'STORE',
    about: "of the keys: firestore, redis, two-tier, or inbox (the handler's transaction)",
    choices: stores,
  },
  keep: { type: 'string', value: 'TIME', about: 'how long a key is kept (8d; with functions 39d, as Terraform has it)' },
  via: {
    type: 'string',
    value: 'HOW',
    about: 'connect, in processes of yours (the default), or functions',
    choices: ['connect', 'functions'],
  },
  handling: { type: 'string', default: '100ms', value: 'TIME', about: 'what one delivery takes, with your handler' },
  duplicates: { type: 'string', default: '0%', value: 'SHARE', about: 'messages that are delivered a second time' },
  early: { type: 'string', value: 'SHARE', about: 'messages that overtake one of their stream (0%)' },
  together: { type: 'string', value: 'SHARE', about: 'messages that come in bursts of their stream (0%)' },
  retries: { type: 'string', value: 'SHARE', about: 'messages that fail once, and wait in Firestore for their retry (0%)' },
  prices: { type: 'string', value: 'FILE', about: 'JSON that replaces some or all of the list prices' },
  'show-prices': { type: 'boolean', about: 'prints the prices as such a file, and no plan' },
  json,
} as const satisfies Flags;

const relayFlags = {
  once: { type: 'boolean', about: 'one pass; exit code 1 where something could not be published' },
  ...databaseFlags,
  json: { ...json, about: 'one line of JSON for each pass that did something' },
} as const satisfies Flags;

const doctorFlags = {
  subscription: {
    ...repeatable,
    value: 'NAME',
    about: 'or SUBSCRIPTION: which is looked at; may be repeated. On an emulator all are, where none is named',
  },
  consumer: { type: 'string', value: 'NAME', about: 'or CONSUMER: whose streams are looked at' },
  terraform: { type: 'string', value: 'FILE', about: 'takes the variables from the output of terraform output -json; - is standard input' },
  live: { type: 'boolean', about: 'checks grants too, and sends probe messages of its own' },
  topic: { ...repeatable, value: 'NAME', about: 'with --live: a topic that the service publishes to; may be repeated' },
  'probe-topic': { type: 'string', value: 'NAME', about: 'with --live, or PROBE_TOPIC: where probes go; by default a temporary topic' },
  timeout: { type: 'string', value: 'SECONDS', about: 'with --live: how long each step may take, 1 to 3600; 60 by default' },
  'impersonate-service-account': { type: 'string', value: 'EMAIL', about: 'with --live: runs as this service account' },
  ...databaseFlags,
  json,
} as const satisfies Flags;

const consoleFlags = {
  port: { type: 'string', default: '8090', value: 'N', about: '0 takes any free one' },
  host: {
    type: 'string',
    default: '127.0.0.1',
    value: 'ADDRESS',
    about: 'where it listens; any but loopback needs --allow-host, and --read-only or --iap-audience',
  },
  'allow-host': { type: 'string', multiple: true, value: 'NAME', about: 'a name by which browsers reach it; may be repeated' },
  'read-only': { type: 'boolean', about: 'takes all buttons away, also on an emulator' },
  'allow-actions': { type: 'boolean', about: 'buttons on Google Cloud too, where it only reads by default' },
  'no-payloads': { type: 'boolean', about: 'never shows what is in a message' },
  'iap-audience': {
    type: 'string',
    value: 'AUDIENCE',
    about: 'only whom Identity-Aware Proxy lets through: /projects/NUMBER/global/backendServices/ID',
  },
  ...databaseFlags,
  json: { ...json, about: 'the address as one line of JSON' },
} as const satisfies Flags;

const migrateFlags = {
  ...databaseFlags,
  print: { type: 'boolean', about: 'prints the SQL and connects to nothing' },
  json,
} as const satisfies Flags;

const pick = (flags: Flags, ...names: readonly string[]): Flags =>
  Object.fromEntries(Object.entries(flags).filter(([name]) => names.includes(name)));

const reached = (...names: readonly string[]): string => `Reached by ${names.join(', ')}.`;
const database = ['GOOGLE_CLOUD_PROJECT', 'FIRESTORE_DATABASE', 'COLLECTION_PREFIX', 'DATABASE_URL'] as const;

const fifoVerb = (
  about: string,
  own: readonly string[],
  examples: CommandDefinition['examples'],
  operands = '<stream>',
): CommandDefinition => {
  const shown = ['consumer', ...own, ...databaseFlagNames, 'json'];
  return {
    about,
    operands,
    flags: fifoFlags,
    hidden: Object.keys(fifoFlags).filter((name) => !shown.includes(name)),
    notes: `${reached(...database)} Exit code 1: refused, and nothing was changed unless the reason says so.${own.length > 0 ? ' What waits runs with the next sweep, due at once.' : ''}`,
    examples,
    activity: 'asking the database',
  };
};

const delayVerb = (
  about: string,
  own: readonly string[],
  examples: CommandDefinition['examples'],
  notes: string,
  operands = '',
): CommandDefinition => ({
  about,
  operands,
  flags: pick(delayFlags, ...own, ...(own.includes('rate') ? [] : databaseFlagNames), 'json'),
  notes,
  examples,
  activity: 'asking the database and the queues',
});
const delayReached = `${reached(...database)} Queues come from the registered services, unless TASK_QUEUES is set. Postgres needs no queue.`;
const delayMakes = `${delayReached} A new task calls the release that is registered for its queue, unless RELEASE_SERVICE or RELEASE_URL is set.`;

/** Every command, for parsing, help and completion. */
export const commands = {
  doctor: {
    about: 'looks at what the toolkit runs on, and says what mends each thing that is wrong',
    flags: doctorFlags,
    notes: `Without --live it only reads, with the variables of the deployable or program that it is to look at: GOOGLE_CLOUD_PROJECT, CONSUMER, SUBSCRIPTION, DEAD_LETTER_TOPIC, TASK_QUEUES and the others. What it may not read is told as not checked.
With --live it also sends its own messages through the probe topic, the database and the queue, and removes what they leave. It never calls your handlers.
Exit code 0: nothing is wrong; 1: something is; 2: it could not run, could check nothing, or was interrupted.`,
    examples: [
      ['pubsub-toolkit doctor', 'on an emulator, in a shell with its variables'],
      ['pubsub-toolkit doctor --consumer billing --subscription orders', 'a consumer and its subscription'],
      ["pubsub-toolkit doctor --json | jq -r '.doctor.findings[].command'", 'the commands alone'],
      ['pubsub-toolkit doctor --live --topic orders --subscription billing', 'proves a deployment with probe messages'],
    ],
    activity: 'looking',
  },
  migrate: {
    about: "creates or upgrades the toolkit's schema in Postgres",
    flags: migrateFlags,
    notes: `It needs no project. It is safe to run again, and from several processes at once; so is the SQL that --print gives.
Exit code 0: the schema is current; 2: it could not run, or the schema is newer than this version.`,
    examples: [
      ['pubsub-toolkit migrate', 'in the database at DATABASE_URL'],
      ['pubsub-toolkit migrate --print | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"', 'by psql, or by your own migration tool'],
    ],
    activity: 'migrating',
  },
  emulator: {
    about: 'runs Pub/Sub, Firestore and Cloud Tasks on loopback until SIGTERM',
    flags: emulatorFlags,
    notes: `Each port has the web console below /console/, and answers HTTP: GET / · POST /shutdown · POST /reset · GET and PUT /faults · GET and PUT /accounts · GET /permissions · GET /backlog · GET and POST /time · GET /oauth2/v3/certs; that of Pub/Sub also POST /v1/projects/P/topics/T:publish`,
    examples: [
      ['pubsub-toolkit emulator', 'prints the variables that clients need, and runs'],
      ['pubsub-toolkit emulator --data-dir .emulator', 'what it holds outlives it'],
      ['pubsub-toolkit emulator --strict --print-permissions', 'shows which permissions a program needs'],
      ['pubsub-toolkit emulator --json --pubsub-port 0 --firestore-port 0 --tasks-port 0', 'for a script: any free ports, told as JSON'],
    ],
    verbs: {
      env: {
        about: 'prints the variables that clients need, as shell exports',
        flags: emulatorEnvFlags,
        examples: [
          ['eval "$(pubsub-toolkit emulator env)"', 'this shell talks to the emulator on the default ports'],
          ['pubsub-toolkit emulator env --data-dir .emulator', 'of the emulator that uses the folder'],
        ],
      },
    },
  },
  console: {
    about: 'web pages that say why a message has not been handled, and mend it',
    flags: consoleFlags,
    notes: `It runs until SIGTERM, and logs each action to standard error. ${reached(...database)} Also read: PUBSUB_EMULATOR_HOST, FIRESTORE_EMULATOR_HOST, CLOUD_TASKS_EMULATOR_HOST, CONSUMER, DEAD_LETTER_TOPIC, TASK_QUEUES, RELEASE_SERVICE, RELEASE_URL, STORE and REDIS_*.`,
    examples: [
      ['pubsub-toolkit console', 'of the emulator or project that the variables name; prints its address'],
      ['pubsub-toolkit console --allow-actions', 'on Google Cloud with buttons that change something'],
    ],
  },
  demo: {
    about: '329 real webhooks through the whole toolkit, with faults; only in a checkout of the repository',
    flags: {
      seed: { type: 'string', value: 'N', about: 'the same seed gives the same faults' },
      chaos: { type: 'string', value: '0..1', about: 'how often something fails' },
      rounds: { type: 'string', value: 'N', about: 'how often all webhooks are sent' },
      keep: { type: 'boolean', about: 'keeps everything running in the end, with a web console of what was done' },
      without: { type: 'string', value: 'LAYER', about: 'takes one layer away, and must fail', choices: ['dedup', 'fifo'] },
      store: {
        type: 'string',
        value: 'STORE',
        about: 'the database; a Postgres server is started for the run',
        choices: ['firestore', 'postgres'],
      },
    },
    notes: `Exit code 0 if each had its effect once, in order, on time. EMULATORS=official runs it on Google's Pub/Sub and Firestore emulators, where they are installed.`,
    examples: [['pubsub-toolkit demo --without dedup', 'shows what the layer is for']],
  },
  redrive: {
    about: 'shows dead letters, or decides them',
    flags: redriveFlags,
    notes: `What is left is told with the reason. Keys are reached by the variables of the dedup function: GOOGLE_CLOUD_PROJECT, STORE, FIRESTORE_DATABASE, COLLECTION_PREFIX, DATABASE_URL, REDIS_URL, REDIS_CLUSTER, REDIS_CA_FILE, DEDUP_KEY.`,
    examples: [
      ['pubsub-toolkit redrive --subscription letters --list', 'what lies there, and why'],
      ['pubsub-toolkit redrive --subscription letters --as accept-new --dry-run', 'what would become of each'],
      ['pubsub-toolkit redrive --subscription letters --as accept-new --reason attempts --older-than 15m', 'sends those again'],
    ],
    activity: 'looking for dead letters',
  },
  fifo: {
    about: 'shows and changes where a consumer stands in its streams',
    needsVerb: true,
    flags: fifoFlags,
    examples: [
      ['pubsub-toolkit fifo blocked --consumer billing', 'the streams that stand still'],
      ['pubsub-toolkit fifo resume order-17 --consumer billing', 'lets one go on'],
    ],
    verbs: {
      blocked: fifoVerb(
        'the streams that stand still, or go to a lane',
        [],
        [['pubsub-toolkit fifo blocked --consumer billing --json', 'for a script']],
        '',
      ),
      status: fifoVerb(
        'where a consumer stands in a stream',
        [],
        [['pubsub-toolkit fifo status order-17 --consumer billing', 'last number, and what waits']],
      ),
      resume: fifoVerb(
        'lets a blocked or diverted stream go on',
        ['force'],
        [['pubsub-toolkit fifo resume order-17 --consumer billing', 'with the number at which it stopped']],
      ),
      skip: fifoVerb(
        'passes over the next number; its message, parked or late, is a dead letter',
        ['number', 'dead-letter-topic', 'force'],
        [['pubsub-toolkit fifo skip order-17 --number 4 --consumer billing --dead-letter-topic letters', 'goes on with 5']],
      ),
      reset: fifoVerb(
        'goes before the first number of the epoch that waits, or behind a number',
        ['epoch', 'to', 'force'],
        [
          ['pubsub-toolkit fifo reset order-17 --consumer billing', "follows the publisher's new counter"],
          ['pubsub-toolkit fifo reset order-17 --to 3 --consumer billing', 'goes on with 4'],
        ],
      ),
      replay: fifoVerb(
        'has numbers handled again, as a seek after this brings them',
        ['from', 'force'],
        [['pubsub-toolkit fifo replay order-17 --from 4 --consumer billing', 'from 4 on']],
      ),
    },
  },
  delay: {
    about: 'shows and changes delayed messages',
    needsVerb: true,
    flags: delayFlags,
    examples: [
      ['pubsub-toolkit delay status', 'queues, counts and lateness'],
      ['pubsub-toolkit delay repair', 'after a queue was purged or deleted'],
    ],
    verbs: {
      status: delayVerb(
        'queues, message counts by state, and lateness',
        ['hours'],
        [['pubsub-toolkit delay status --hours 2', 'lateness of the last two hours']],
        `${delayReached}\nExit code 1: a queue is not running, a task is missing, or a message is more than a minute overdue. In JSON a lateness of null means more than a day, or no messages.`,
      ),
      repair: delayVerb(
        'recreates missing tasks, and lists the messages whose release fails',
        [],
        [['pubsub-toolkit delay repair', 'checks every pending message']],
        `${delayMakes}\nExit code 1: a release fails, a task could not be created, or a message without a task is less than a minute old.`,
      ),
      list: delayVerb(
        'the messages in a state, earliest first',
        ['state'],
        [['pubsub-toolkit delay list --json', 'one line for each']],
        delayReached,
      ),
      get: delayVerb(
        'shows one delayed message',
        [],
        [['pubsub-toolkit delay get reminder-4', 'state, due time and target']],
        `${delayReached} Exit code 1: there is none.`,
        '<id>',
      ),
      cancel: delayVerb(
        'cancels a delayed message',
        ['generation'],
        [['pubsub-toolkit delay cancel reminder-4', 'it is never published']],
        `${delayReached} Exit code 1: refused.`,
        '<id>',
      ),
      reschedule: delayVerb(
        'changes the due time of a message, or releases it now',
        ['at', 'generation'],
        [['pubsub-toolkit delay reschedule reminder-4 --at 2026-01-31T09:30:00Z', 'earlier or later'], ['pubsub-toolkit delay reschedule reminder-4 --at now --generation 1', 'now, unless it was replaced']],
        `${delayMakes} Exit code 1: refused.`,
        '<id>',
      ),
      plan: delayVerb(
        'how many queues a message rate needs',
        ['rate', 'queues'],
        [['pubsub-toolkit delay plan --rate 2000 --queues 4', 'whether four are enough']],
        'Calls no service. Exit code 1: too few queues.',
      ),
    },
  },
  plan: {
    about: 'what a month costs, which limits are near, and which way of use is cheapest',
    flags: planFlags,
    allowsDashValues: true,
    notes:
      'Asks no service: an estimate from counted operations and list prices. Exit code 1: a hard limit is exceeded; 2: it could not run.',
    examples: [
      ['pubsub-toolkit plan --rate 50 --size 2kB', 'each message once'],
      ['pubsub-toolkit plan --rate 2M/day --order --streams 500 --delay 15m', 'in order and later too'],
      ['pubsub-toolkit plan --show-prices > prices.json', 'to edit, for --prices'],
    ],
  },
  relay: {
    about: 'publishes what the outbox holds, in order within each stream, until SIGTERM',
    flags: relayFlags,
    notes: `Also creates the missing tasks of delayed messages. Woken by the database, and in any case every 15 minutes, or every OUTBOX_RELAY_POLL_MS if that is set. Any number of them may run. ${reached(...database)} Also read: OUTBOX_RELAY_LEASE_MS, OUTBOX_STUB_TTL_SECONDS and OUTBOX_STORE_TIMEOUT_MS.`,
    examples: [
      ['pubsub-toolkit relay', 'runs until it is stopped'],
      ['pubsub-toolkit relay --once --json', 'one pass, for a schedule'],
    ],
  },
  completion: {
    about: 'prints the script by which a shell completes the words of this command',
    operands: '<shell>',
    flags: {},
    notes: 'The shell is bash, zsh, fish or powershell. The script calls pubsub-toolkit by its name, so that must be found on the PATH.',
    examples: [
      ['source <(pubsub-toolkit completion bash)', 'for this shell; in ~/.bashrc for each'],
      ['pubsub-toolkit completion fish > ~/.config/fish/completions/pubsub-toolkit.fish', 'for each fish'],
    ],
  },
} as const satisfies Readonly<Record<string, CommandDefinition>>;

export type CommandName = keyof typeof commands;

export function definitionOf(name: string, verb?: string): CommandDefinition | undefined {
  const command: CommandDefinition | undefined = Object.hasOwn(commands, name) ? commands[name as CommandName] : undefined;
  return verb === undefined ? command : command?.verbs?.[verb];
}
