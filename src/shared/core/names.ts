/** The last part of the name of a topic or subscription. */
const idPattern = String.raw`[A-Za-z][\w.~+%-]{2,254}`;
export const idRule = '3 to 255 letters, digits or -._~+%, the first a letter';

/** A short or full topic name, as the source of a pattern. */
export const topicPattern = String.raw`(projects\/[^/,]+\/topics\/)?${idPattern}`;
export const topicName = new RegExp(`^${topicPattern}$`);
/** A short or full subscription name. */
export const subscriptionName = new RegExp(`^(projects/[^/]+/subscriptions/)?${idPattern}$`);

/** A full queue name, as the source of a pattern. */
export const queuePattern = String.raw`projects\/[^/,]+\/locations\/[^/,]+\/queues\/[A-Za-z0-9-]+`;
export const queueName = new RegExp(`^${queuePattern}$`);

/** The last part of a full resource name. */
export const shortName = (name = ''): string => name.slice(name.lastIndexOf('/') + 1);

/** Sorts after every character of an encoded name. */
export const afterNames = '~';

export const accountName = /^[^\s@]+@[^\s@]+$/;
/** An App Engine service; empty for the default one. */
export const releaseServiceName = /^[a-z\d-]{0,63}$/i;
export const releaseUrl = /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/i;

/** Names of the gRPC status codes, which Google's clients report as numbers. */
export const grpcNames = [
  'OK',
  'CANCELLED',
  'UNKNOWN',
  'INVALID_ARGUMENT',
  'DEADLINE_EXCEEDED',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'PERMISSION_DENIED',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'ABORTED',
  'OUT_OF_RANGE',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'DATA_LOSS',
  'UNAUTHENTICATED',
];

/** The consumer of the delay function's dedup records and dead letters (**wire**). */
export const delayConsumer = 'ptk-delay';

/** The functions that deliver messages to a sink. */
export const sinkFunctions = ['dedup', 'fifo', 'route'] as const;
export const hasSink = (program: string): boolean => sinkFunctions.some((name) => name === program);

/** The project of a full resource name; `undefined` for a short name. */
export const projectOf = (name: string): string | undefined =>
  /^projects\/([^/]+)\//.exec(name)?.[1];
