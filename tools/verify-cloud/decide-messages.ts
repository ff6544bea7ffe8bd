// The messages of each step, and what the sink must have seen of them.

export type Path = 'route' | 'handler';

export type Message = {
  /** A second message with the same key is a duplicate. */
  readonly key: string;
  readonly path: Path;
  readonly delayMs?: number;
  /** The name of an ordering key or a numbered stream, and the message's place in it. */
  readonly order?: { readonly by: 'ordering key' | 'stream'; readonly place: number };
};

export type Sent = Message & { readonly dueAtMs: number };

/** A log entry of `terraform/sink.mjs`. */
export type Call = {
  readonly key: string;
  readonly atMs: number;
  readonly publishedAtMs: number;
  readonly wasReleased: boolean;
};

/** Long enough for gcloud to publish the following messages first. */
const delayMs = 15_000;
/** The default threshold of the module's alert on late messages. */
export const maxLatenessMs = 60_000;
/** The sink and Cloud Tasks have different clocks. */
const clockToleranceMs = 1_000;

const twice = (message: Message) => [message, message];
const inOrder = (path: Path, by: 'ordering key' | 'stream', place: number): Message => ({
  key: `${path}-${by.replace(' ', '-')}-${place}`,
  path,
  order: { by, place },
});

/**
 * Each list is in the order of publishing. A deployment without ordering would deliver the ordered
 * messages in another order. The last message is due last, so duplicates arrive before the check.
 */
export const messages = {
  /** The publish time of this message shows Google's clock. */
  first: [{ key: 'first', path: 'route' }],
  /** These messages need every remaining grant, and start every instance. */
  firstDelayed: [
    { key: 'first-wake-up', path: 'route', delayMs },
    { key: 'first-release', path: 'handler', delayMs },
  ],
  route: [
    ...twice({ key: 'route-duplicate', path: 'route' }),
    ...[3, 2, 2, 1].map((place) => inOrder('route', 'stream', place)),
    { ...inOrder('route', 'ordering key', 1), delayMs },
    ...[2, 2, 3].map((place) => inOrder('route', 'ordering key', place)),
    { key: 'route-delayed', path: 'route', delayMs },
  ],
  handler: [
    ...twice({ key: 'handler-duplicate', path: 'handler', delayMs }),
    ...[3, 2, 2, 1].map((place) => ({ ...inOrder('handler', 'stream', place), delayMs })),
  ],
  afterChange: [{ key: 'after-change', path: 'route' }],
} as const satisfies Readonly<Record<string, readonly Message[]>>;

/** The flags of `gcloud pubsub topics publish`. */
export function publishFlagsOf(sent: Sent, run: string, epochMs: number): readonly string[] {
  const { key, path, order, dueAtMs } = sent;
  const attributes = [
    `ptk-key=${run}/${key}`,
    ...(sent.delayMs ? [`ptk-deliver-at=${new Date(dueAtMs).toISOString()}`] : []),
    ...(order?.by === 'stream'
      ? [`ptk-stream=${path}`, `ptk-seq=${order.place}`, `ptk-epoch=${epochMs}`]
      : []),
  ];
  return [
    `--message=${key}`,
    `--attribute=${attributes.join()}`,
    ...(order?.by === 'ordering key' ? [`--ordering-key=${path}`] : []),
  ];
}

export const missingKeys = (sent: readonly Sent[], calls: readonly Call[]): readonly string[] =>
  [...new Set(sent.map(({ key }) => key))].filter((key) => !calls.some((call) => call.key === key));

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

const precedes = (first: Message, second: Message): boolean =>
  first.order !== undefined &&
  first.path === second.path &&
  first.order.by === second.order?.by &&
  first.order.place < second.order.place;

export type Verdict = { readonly violations: readonly string[]; readonly latenessMs: number };

/** @param limitMs the lateness that is still accepted */
export function judge(sent: readonly Sent[], calls: readonly Call[], limitMs: number): Verdict {
  const callsOf = ({ key }: Message) =>
    calls.filter((call) => call.key === key).toSorted((a, b) => a.atMs - b.atMs);
  const distinct = [...new Map(sent.map((message) => [message.key, message])).values()];
  const verdicts = distinct.map((message): Verdict => {
    const { key, path, dueAtMs } = message;
    const { 0: call, length: count } = callsOf(message);
    if (!call) return { violations: [`${key} did not arrive`], latenessMs: 0 };
    const earlier = distinct.filter((other) => precedes(other, message));
    const overtaken = earlier.filter((other) => (callsOf(other)[0]?.atMs ?? Infinity) > call.atMs);
    // A message does not count as late before its predecessors are due.
    const latenessMs = call.atMs - Math.max(dueAtMs, ...earlier.map((other) => other.dueAtMs));
    const isEarly = message.delayMs !== undefined && call.atMs < dueAtMs - clockToleranceMs;
    const violations = [
      count > 1 && `${key} arrived ${count} times`,
      ...overtaken.map((other) => `${key} arrived before ${other.key}`),
      isEarly && `${key} arrived ${seconds(dueAtMs - call.atMs)} early`,
      latenessMs > limitMs && `${key} arrived ${seconds(latenessMs)} late`,
      path === 'handler' && !call.wasReleased && `${key} did not pass the App Engine handler`,
    ];
    return { violations: violations.filter((one) => one !== false), latenessMs };
  });
  return {
    violations: verdicts.flatMap(({ violations }) => violations),
    latenessMs: Math.max(0, ...verdicts.map(({ latenessMs }) => latenessMs)),
  };
}
