import { proseOf, summaryOf } from './api-docstrings.ts';
import { exportOf } from './api-entries.ts';
import { type Member, membersOf, membersOfType } from './api-members.ts';
import { signatureOf, supportingTypesOf } from './api-signatures.ts';
import { type Declaration, idOf } from './api-sources.ts';
import { code, codeBlock, generatedPage, paragraphs, table } from './markdown.ts';

const main = 'pubsub-toolkit';

const section = (title: string, entry: string, names: string, intro = '') => ({
  title,
  intro: `Import from ${code(entry)}. ${intro}`.trim(),
  declarations: names.split(' ').map((name) => exportOf(entry, name)),
});

/**
 * The sections after `connect` and `Toolkit`. Any export that is not listed appears in the
 * index of the low-level page.
 */
const sections = [
  section(
    'Messages',
    main,
    'Delivered Published',
    'The fields of `Outgoing` are listed under [options](options.md#publish).',
  ),
  section(
    'Handlers',
    main,
    'HandlerContext TransactionHandler BatchContext BatchTransactionContext retry RetryTime deadLetter nack ack',
  ),
  section('Subscribers and topics', main, 'Subscribed Receiver Topic'),
  section(
    'Results and filters',
    main,
    'Health SubscriptionHealth Tick RetryNowResult StreamStatus CommandOutcome StoredDeadLetter DeadLetterFilter',
  ),
  section('Errors', main, 'ToolkitError errorCodeOf', 'See [errors](errors.md) for every code.'),
  section(
    'Postgres database',
    `${main}/postgres`,
    'postgres fromDrizzle fromKysely fromPrisma fromKnex fromTypeOrm fromSequelize fromPostgresJs toDrizzle toKysely toPrisma toKnex toTypeOrm toSequelize',
    'See the [options](options.md#postgres).',
  ),
  section(
    'Testing',
    `${main}/testing`,
    'useEmulator underFaults UnderFaultsOptions Scenario ScenarioContext',
  ),
  section(
    'Embedded emulator',
    `${main}/emulator`,
    'startEmulator EmulatorOptions Emulator manualTime ManualTime createFaults FaultRule',
  ),
  section('Console', `${main}/console`, 'consoleHandler ConsoleOptions Access Caller'),
  section(
    'Keys and fingerprints',
    `${main}/keys`,
    'payloadKey attributeKey cloudEventKey messageIdKey dataFingerprint payloadFingerprint messageFingerprint cloudEventFingerprint keyFingerprint',
    'Pass these as the `key` and `fingerprint` [options](options.md#subscribe).',
  ),
  section('Metrics', `${main}/otel`, 'otelMeter', 'See the list of [metrics](metrics.md).'),
];

const connect = exportOf(main, 'connect');
const toolkit = exportOf(main, 'Toolkit');

export const idsOnMainPage: ReadonlySet<string> = new Set(
  [connect, toolkit, ...sections.flatMap((each) => each.declarations)].map(idOf),
);

/** The options that `startEmulator` itself passes to each service. */
const injected = ['faults', 'time', 'journal', 'identity', 'strict', 'production', 'appEngineUrl'];

/** Members that only the toolkit itself uses. */
const internalMembers: Readonly<Record<string, readonly string[]>> = {
  HandlerContext: ['places', 'aside', 'round', 'failures'],
  Emulator: ['unfinished'],
  PubsubEmulator: ['register', 'rest', 'close', 'bindings', 'flow', 'expedite'],
  FirestoreEmulator: ['register', 'close'],
  TasksEmulator: [
    'register',
    'close',
    'bindings',
    'flow',
    'serveAppEngine',
    'leaveAppEngine',
    'servesAppEngine',
  ],
  PubsubOptions: injected,
  FirestoreOptions: injected,
  TasksOptions: injected,
  ManualTime: ['afterTurn', 'waitFor'],
};

const publicMembersOf = ({ name, file, node }: Declaration): readonly Member[] | undefined =>
  membersOf(file, node)?.filter((member) => !internalMembers[name]?.includes(member.name));

/** These types extend a type that has its own table, so they are shown as declared. */
const extensions = ['EmulatorInUse', 'SentMessage', 'NamedStream', 'Forced'];

const handler = 'handler: (message: Delivered, context: HandlerContext) => unknown';

/**
 * The common form of the members whose declared types are generic overloads or internal aliases.
 */
const simplified: Readonly<Record<string, string>> = {
  'ptk.subscribe': `(subscription: string, ${handler}, options?: SubscribeOptions): Promise<Subscribed>`,
  'ptk.receive': `(subscription: string, ${handler}, options?: ReceiveOptions): Promise<Receiver>`,
  'EmulatorOptions.pubsub': 'PubsubOptions',
  'EmulatorOptions.firestore': 'FirestoreOptions',
  'EmulatorOptions.tasks': 'TasksOptions',
  'Topic.publish':
    '(value: Input | Input[], options?: TopicPublishOptions): Promise<Published | Published[]>',
  'Topic.subscribe': '(subscription, handler, options?): Promise<Subscribed>',
  'Topic.receive': '(subscription, handler, options?): Promise<Receiver>',
};

const optionsLink = (name: string): string =>
  ['connect', 'publish', 'subscribe', 'receive', 'topic'].includes(name)
    ? `See the [options of ${code(name)}](options.md#${name}).`
    : '';

/** Describes the types that a signature names and that cannot be imported. */
function supportOf(file: string, source: string, shown: Set<string>): readonly string[] {
  return supportingTypesOf(file, source, shown).map((type) => {
    const members = extensions.includes(type.name) ? undefined : publicMembersOf(type);
    return members
      ? paragraphs(`${code(type.name)}:`, membersTable(type.name, members))
      : paragraphs(codeBlock('ts', signatureOf(type)), ...type.docs.map(proseOf));
  });
}

const typesOf = (owner: string, { name, types }: Member): readonly string[] =>
  [simplified[`${owner}.${name}`] ?? types].flat();

const membersTable = (owner: string, members: readonly Member[]): string =>
  table(
    ['Member', 'Type', 'Description'],
    members.map((member) => [
      code(member.name + (member.isOptional ? '?' : '')),
      typesOf(owner, member).map(code).join(', '),
      summaryOf(member.doc),
    ]),
  );

function toolkitMember(owner: string, member: Member, shown: Set<string>): string {
  const { name, file, node, doc } = member;
  const path = `${owner}.${name}`;
  const heading = `${owner === 'ptk' ? '###' : '####'} ${path.replace('ptk.', '')}`;
  const group = node?.type === 'TSTypeLiteral' && membersOf(file, node);
  if (group)
    return paragraphs(
      heading,
      proseOf(doc),
      ...group.map((method) => toolkitMember(path, method, shown)),
    );
  const separator = node && !(path in simplified) ? ': ' : '';
  const signature = typesOf(owner, member)
    .map((type) => wrapped(path + separator + type))
    .join('\n')
    .replaceAll('OutgoingList', 'Outgoing[]')
    .replaceAll('how?: PublishWithin<Transaction>', 'options?: { transaction }');
  return paragraphs(
    heading,
    codeBlock('ts', signature),
    proseOf(doc),
    optionsLink(name),
    ...supportOf(file, signature, shown),
  );
}

/** Puts each parameter of a long signature on its own line. */
const wrapped = (signature: string): string =>
  signature.length <= 110
    ? signature
    : signature.replace(
        /\((.*)\): /,
        (_, parameters: string) =>
          `(\n  ${parameters.replace(/, (?=\w+\??: )(?![^(]*\))/g, ',\n  ')},\n): `,
      );

function exportSection(declaration: Declaration, shown: Set<string>): string {
  const { name, file, docs } = declaration;
  const members = publicMembersOf(declaration);
  if (members) {
    const support = members.flatMap((member) =>
      supportOf(member.file, typesOf(name, member).join(), shown),
    );
    return paragraphs(`### ${name}`, ...docs.map(proseOf), membersTable(name, members), ...support);
  }
  const signature = signatureOf(declaration);
  return paragraphs(
    `### ${name}`,
    codeBlock('ts', signature),
    ...docs.map(proseOf),
    ...supportOf(file, signature, shown),
  );
}

/** `docs/reference/api.md`: `connect`, and the exports that are used with it. */
export function renderApi(): string {
  const shown = new Set<string>();
  const members = membersOfType(toolkit.file, toolkit.name);
  const isProperty = ({ name }: Member) => ['projectId', 'pubsub', 'firestore'].includes(name);
  return generatedPage(
    'API',
    'Most applications need only `connect` and the `Toolkit` that it returns. [Options](options.md) lists defaults and ranges, and the [low-level API](low-level-api.md) lists the remaining exports.',
    '## connect',
    codeBlock(
      'ts',
      `import { connect } from '${main}';\n\n${signatureOf({ ...connect, overloads: connect.overloads.slice(-1) })}`,
    ),
    ...connect.docs.map(proseOf),
    optionsLink('connect'),
    '## Toolkit',
    ...toolkit.docs.map(proseOf),
    membersTable('ptk', members.filter(isProperty)),
    ...members
      .filter((member) => !isProperty(member))
      .map((member) => toolkitMember('ptk', member, shown)),
    ...sections.flatMap(({ title, intro, declarations }) => [
      `## ${title}`,
      intro,
      ...declarations.map((each) => exportSection(each, shown)),
    ]),
  );
}
