import { checkedConnect, checkedSubscribe, replacedOptions } from '../../src/connect/options.ts';
import { presets } from '../../src/runtime/config/config.ts';
import { idleLimitOf } from '../../src/shared/backends/postgres/decide.ts';
import { settingsOf } from '../../src/shared/backends/postgres/options.ts';
import { pullOptions } from '../../src/shared/backends/transports/pull.ts';
import { textOf } from '../../src/shared/core/errors.ts';
import type { OptionTable } from '../../src/shared/core/options.ts';
import { dedupOptions } from '../../src/shared/dedup/options.ts';
import { batchLimitsOf } from '../../src/shared/fifo/batch/options.ts';
import { fifoOptions } from '../../src/shared/fifo/options.ts';
import { defaultIn, summaryOf } from './api-docstrings.ts';
import { type Member, membersOfType, nestedMembersOf } from './api-members.ts';
import { code, escaped, generatedPage, paragraphs, table } from './markdown.ts';

export const typesOnOptionsPage =
  'ConnectOptions SubscribeOptions ReceiveOptions RetryOptions BatchOptions Outgoing TopicOptions PostgresOptions'.split(
    ' ',
  );

type Texts = Readonly<Record<string, string>>;
type Call = {
  readonly name: string;
  readonly intro: string;
  readonly members: readonly Member[];
  /** The call's own validation, which is the source of the ranges. */
  readonly validate?: (options: object) => unknown;
  /** The options that are objects with options of their own, each with its numeric options. */
  readonly groups?: Readonly<Record<string, OptionTable>>;
  /** Defaults that no docstring states, or that differ from those of the low-level API. */
  readonly defaults?: Texts;
  /** For members without a docstring, or whose docstring describes the low-level API. */
  readonly descriptions?: Texts;
};

const api = 'src/connect/api.ts';
const push = membersOfType(api, 'PushOptions');
const subscribe = membersOfType(api, 'AnySubscribeOptions').filter(
  ({ name }) => !push.some((member) => member.name === name),
);
const isAdoption = ({ file }: Member) => Number(file !== api);
const batch = batchLimitsOf({}, undefined, pullOptions.concurrency);

const calls: readonly Call[] = [
  {
    name: 'connect',
    intro:
      '`connect(options)`. An option takes precedence over its [environment variable](settings.md#connect).',
    members: membersOfType(api, 'ConnectOptions'),
    validate: checkedConnect,
    groups: { release: {} },
    descriptions: {
      'release.service': 'The App Engine service that tasks call; the default service if omitted.',
      'release.url':
        'The base URL of a service that mounts `ptk.release` at `/tasks/release`. It must not have a query.',
      'release.account': "The email address of the service account for the tasks' OIDC tokens.",
    },
  },
  {
    name: 'publish',
    intro:
      '`ptk.publish(topic, message, { transaction })`. All options except `transaction` are fields of the message (`Outgoing`). Set exactly one of `json`, `text` and `data`. See [publishing](../publishing.md) for size limits.',
    members: [...membersOfType(api, 'Outgoing'), ...membersOfType(api, 'PublishWithin')],
    defaults: { key: 'generated', id: code('TOPIC/KEY') },
    descriptions: {
      json: 'The body, as a value to serialize as JSON.',
      text: 'The body, as a string to encode as UTF-8.',
      data: 'The body, as bytes or a string.',
      attributes: 'Pub/Sub message attributes.',
      delayMs:
        'Delays delivery by this many milliseconds, 0 or more. Cannot be combined with `deliverAt`.',
      deliverAt:
        'Delays delivery until this time: a `Date`, an RFC 3339 string, or milliseconds since 1970. It must not be after the year 9999.',
    },
  },
  {
    name: 'subscribe',
    intro: '`ptk.subscribe(subscription, handler, options)`.',
    members: subscribe.toSorted((a, b) => isAdoption(a) - isAdoption(b)),
    validate: (options) => checkedSubscribe('any', options),
    groups: {
      retry: {},
      batch: {},
      rate: {},
      dedup: dedupOptions,
      fifo: fifoOptions,
      pull: pullOptions,
    },
    defaults: {
      'batch.size': code(batch.size),
      'batch.waitMs': code(batch.waitMs),
      'rate.perSecond': 'required',
      'rate.shared': code('false'),
      'dedup.leaseMs': `${code(dedupOptions.leaseMs.default)}, or the ack deadline if longer`,
      'dedup.ttlSeconds': `${code(dedupOptions.ttlSeconds.default)}, or longer to cover the message retention`,
      'fifo.holdMs': `${code(presets.connect.defaults.FIFO_HOLD_MS)}; \`0\` in \`receive\``,
      'fifo.onPoison': "`'block'` with `retry.attempts`; otherwise `'retry'`, except after crashes",
      'fifo.onNewEpoch': 'depends on the publisher',
      'fifo.startAt': 'the first message that the subscription can receive',
    },
    descriptions: {
      batch:
        'Passes several messages to each handler call ([batches](../workers.md#handle-batches)).',
      'rate.perSecond': 'The maximum number of handler calls that start per second.',
      'rate.shared':
        'Whether the limit applies to [all workers together](../workers.md#limit-the-rate), instead of to each process.',
      'fifo.startAt':
        "The sequence number at which the consumer starts a stream that it has not seen before, or `'firstSeen'`.",
    },
  },
  {
    name: 'receive',
    intro:
      '`ptk.receive(subscription, handler, options)` takes every option of [`subscribe`](#subscribe) except `pull`, and these:',
    members: push,
    validate: (options) => checkedSubscribe('any', options, 'receive'),
    groups: { token: {} },
    defaults: { 'token.audience': 'required', 'token.account': 'required' },
    descriptions: {
      'token.audience': 'The audience that the token must have.',
      'token.account': 'The email address of the service account that the subscription pushes as.',
    },
  },
  {
    name: 'topic',
    intro: '`ptk.topic(name, options)`.',
    members: membersOfType(api, 'TopicOptions'),
  },
  {
    name: 'postgres',
    intro: '`postgres(pool, options)`, from `pubsub-toolkit/postgres`.',
    members: membersOfType('src/entry/postgres.ts', 'PostgresOptions'),
    validate: settingsOf,
    defaults: Object.fromEntries(
      Object.entries(settingsOf({ idleTransactionTimeoutMs: idleLimitOf(undefined) })).map(
        ([name, value]) => [name, value === undefined ? "the database's default" : code(value)],
      ),
    ),
  },
];

const head = ['Option', 'Type', 'Default', 'Range', 'Description'];

/** The range of a numeric option, as stated by the error for an invalid value. */
function rangeOf({ validate }: Call, path: string): string {
  try {
    validate?.(
      Object(
        path.split('.').reduceRight<unknown>((value, name) => ({ [name]: value }), Number.NaN),
      ),
    );
    return '';
  } catch (error) {
    const [, min, max] =
      /must be a (?:whole )?number from ([\d.]+)(?: to (\d+))?/.exec(textOf(error)) ?? [];
    if (min === undefined) return '';
    return max === undefined ? `${min} or more` : `${min} to ${max}`;
  }
}

/** Aliases whose names would tell a reader nothing. */
const spelledOut = (type: string): string =>
  type
    .replace('StartAt', "number | 'firstSeen'")
    .replace('Lane', '{ publisher, topic }')
    .replace(/\(Transaction extends .*\)/, 'Queryable');

function optionRow(call: Call, { name, types, doc }: Member, prefix = ''): readonly string[] {
  const path = prefix + name;
  const type = types.join();
  const group = `[object](#${name})${type.replace(/^.*?(?: \| ('\w+'))?$/, (_, literal) => (literal ? ` or ${code(literal)}` : ''))}`;
  return [
    code(path),
    call.groups?.[path] ? group : code(spelledOut(type)),
    call.defaults?.[path] ?? defaultIn(doc) ?? 'none',
    rangeOf(call, path),
    // The range and the default have their own columns.
    call.descriptions?.[path] ?? summaryOf(doc).replace(/(\s(Range|Default):\s[^.]+\.)+$/, ''),
  ];
}

/** Omits the numeric options that `subscribe` takes under another name. */
const numericRows = (
  options: OptionTable,
  prefix = '',
  { defaults = {}, descriptions = {} }: Partial<Call> = {},
) =>
  Object.entries(options)
    .filter(([name]) => !(prefix + name in replacedOptions))
    .map(([name, option]) => [
      code(prefix + name),
      code('number'),
      defaults[prefix + name] ?? code(option.default),
      `${option.min} to ${option.max}`,
      descriptions[prefix + name] ?? escaped(option.about),
    ]);

export const numericOptionsTable = (options: OptionTable): string =>
  table(head, numericRows(options));

function callSection(call: Call): string {
  const groups = Object.entries(call.groups ?? {}).flatMap(([group, numeric]) => {
    const members = call.members.flatMap(({ name, file, node }) =>
      name === group ? nestedMembersOf(file, node) : [],
    );
    const rows = [
      ...members
        .filter(({ name }) => !(name in numeric))
        .map((member) => optionRow(call, member, `${group}.`)),
      ...numericRows(numeric, `${group}.`, call),
    ];
    return [`### ${group}`, table(head, rows)];
  });
  const rows = call.members.map((member) => optionRow(call, member));
  return paragraphs(`## ${call.name}`, call.intro, table(head, rows), ...groups);
}

/** `docs/reference/options.md`: the options of `connect` and of the calls that are used with it. */
export const renderOptions = (): string =>
  generatedPage(
    'Options',
    'Names that end in `Ms` are in milliseconds. An option that is `undefined` takes its default. An unknown option or invalid value throws `INVALID_SETTINGS`, or `MALFORMED_MESSAGE` for a field of a message.',
    ...calls.map(callSection),
  );
