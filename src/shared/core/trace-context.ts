import { filterAttributes } from './message.ts';

type Attributes = Readonly<Record<string, string>>;

/** The W3C Trace Context of a message. */
export type TraceContext = {
  readonly traceparent: string;
  readonly tracestate?: string | undefined;
};

/**
 * The attributes that Google's clients write and read, and the plain ones of other
 * instrumentations (**wire**).
 */
const google = { parent: 'googclient_traceparent', state: 'googclient_tracestate' } as const;
const plain = { parent: 'traceparent', state: 'tracestate' } as const;
const forms = [google, plain];
const names: readonly string[] = forms.flatMap(({ parent, state }) => [parent, state]);

export const isTraceAttribute = (name: string): boolean => names.includes(name);

/** A later version may append fields. */
const traceparentPattern =
  /^(?!ff|00-.{52}.)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:$|-)/;

/** `undefined` for a `traceparent` that is not valid. */
export function parseTraceparent(traceparent: string | undefined) {
  const [, traceId, spanId = '', flags = ''] =
    (traceparent && traceparentPattern.exec(traceparent)) || [];
  return traceId === undefined
    ? undefined
    : { traceId, spanId, traceFlags: Number.parseInt(flags, 16) };
}

/**
 * The valid context in a message's attributes. Google's form comes first: its clients write it at
 * each publish, and leave the other as it is.
 */
export function traceContextIn(attributes: Attributes): TraceContext | undefined {
  const form = forms.find(({ parent }) => parseTraceparent(attributes[parent]));
  return form && { traceparent: attributes[form.parent] ?? '', tracestate: attributes[form.state] };
}

/**
 * The attributes that put a context on a message in both forms, as far as there is room. No
 * attribute that the message has is replaced.
 * @param room how many attributes and bytes may be added, and how long a value may be
 */
export function traceAttributesFor(
  attributes: Attributes,
  { traceparent, tracestate }: TraceContext,
  room: { readonly count: number; readonly bytes: number; readonly valueBytes: number },
): Attributes {
  const free = forms.filter(({ parent }) => attributes[parent] === undefined);
  const wanted = [
    ...free.map(({ parent }) => [parent, traceparent] as const),
    ...free.flatMap(({ state }) =>
      tracestate && attributes[state] === undefined ? [[state, tracestate] as const] : [],
    ),
  ];
  const added: Record<string, string> = {};
  let { bytes } = room;
  for (const [name, value] of wanted.slice(0, Math.max(room.count, 0))) {
    const valueBytes = Buffer.byteLength(value);
    bytes -= name.length + valueBytes;
    if (bytes < 0 || valueBytes > room.valueBytes) break;
    added[name] = value;
  }
  return added;
}

/** Removes any trace context that was copied from a received message. */
export function withoutContextsOf(
  received: readonly Attributes[],
  attributes: Attributes,
): Attributes {
  const isReceived = (value: string | undefined) =>
    value !== undefined &&
    received.some((other) => forms.some(({ parent }) => other[parent] === value));
  const stale: readonly string[] = forms.flatMap(({ parent, state }) =>
    isReceived(attributes[parent]) ? [parent, state] : [],
  );
  return stale.length === 0
    ? attributes
    : filterAttributes(attributes, (name) => !stale.includes(name));
}

/**
 * Forwards a context in Google's form. It is converted to the plain form if that is absent, and
 * kept if both forms are equal.
 */
export function forwardedTraceAttributes(attributes: Attributes): Attributes {
  const {
    [google.parent]: parent,
    [google.state]: state,
    [plain.parent]: plainParent,
  } = attributes;
  if (parent === undefined || (plainParent !== undefined && plainParent !== parent)) return {};
  const form = plainParent === undefined ? plain : google;
  return { [form.parent]: parent, ...(state !== undefined && { [form.state]: state }) };
}
