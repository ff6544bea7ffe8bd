import { type ErrorCode, errorCodes } from '../../src/shared/core/errors.ts';
import { code, generatedPage, table } from './markdown.ts';

const fates = {
  deadLetter: 'dead letter',
  nack: 'nacked',
  exit: 'none: startup or the call fails',
};

const remedies: Readonly<Record<ErrorCode, string>> = {
  MALFORMED_MESSAGE: 'Fix the field that the error names, and publish the message again.',
  KEY_MISSING:
    'Fix the publisher or the key rule. With `DEDUP_MISSING_KEY=run`, a deployed function handles such messages without deduplication.',
  MESSAGE_TOO_LARGE:
    'Make the message smaller, or store the content elsewhere and publish a reference to it.',
  LEDGER_MISSING:
    'Find out what deleted the entry. Publish the message again if it is still needed.',
  PAYLOAD_MISSING:
    'Check that the publisher and the release service use the same database, and publish the message again.',
  REFUSED:
    "Fix the cause that the error names, such as a violation of the topic's schema, and retry.",
  STORE_UNAVAILABLE:
    "Retry, unless `error.committed` is `'unknown'`: then check first whether the transaction's writes exist. If it persists, check connectivity, permissions and indexes with `pubsub-toolkit doctor`.",
  RECORD_UNREADABLE:
    'Upgrade this process if a newer version wrote the record. Otherwise check what else writes to the store.',
  IN_PROGRESS: 'Retry after `error.retryAfterMs`.',
  LEASE_LOST:
    'The work may have run twice. Look for a paused process or a blocked event loop, or increase `leaseMs`.',
  KEY_CONFLICT:
    'Use a new key for new content. If the difference is harmless, use a fingerprint that ignores it.',
  OUTCOME_UNKNOWN:
    'Check the external system, then retry or discard the message. A `reconcile` function automates this check.',
  RESULT_NOT_KEPT:
    'Do not repeat the work under a new key: read its result from your own data. For later keys, return a small JSON value, such as an id, or raise `maxResultBytes`.',
  SERVICE_UNAVAILABLE:
    'Retry with the same key. If `error.committed` is true, do not repeat the transaction: the relay publishes its messages.',
  STREAM_CONTENDED:
    'Publish again with the same key. If it happens often, spread the messages over more streams.',
  NOT_FOUND:
    'Create the resource with the command in the error message, or pass `create: true` to `connect`. For a topic, start its subscriber first.',
  INVALID_SETTINGS:
    'Correct the [option](options.md) or [variable](settings.md) that the error names.',
};

/** `docs/reference/errors.md`: every error code, with its effect and remedy. */
export const renderErrors = (): string =>
  generatedPage(
    'Errors',
    'The toolkit throws [`ToolkitError`](api.md#toolkiterror). Identify an error by its `code` or with `errorCodeOf(error)`. Avoid `instanceof`, which fails if two copies of the package are loaded.',
    '## Error codes',
    'The "Message" column shows what happens to a message whose handler throws the error, as `message.json()` does for an invalid body. A nacked message is tried again. In a stream, `MALFORMED_MESSAGE` and `KEY_MISSING` are failed attempts, so the message keeps its place.',
    table(
      ['Code', 'Message', 'Cause', 'What to do'],
      Object.entries(errorCodes).map(([name, { fate, about }]) => [
        code(name),
        fates[fate],
        about,
        remedies[name as ErrorCode],
      ]),
    ),
    'A push endpoint responds with status 503 for `STORE_UNAVAILABLE` and `RECORD_UNREADABLE`. `IN_PROGRESS`, `LEASE_LOST`, `KEY_CONFLICT`, `OUTCOME_UNKNOWN` and `RESULT_NOT_KEPT` are thrown by the function that `createIdempotent` returns; `publish` can also throw `KEY_CONFLICT`. `subscriptions.replay` throws `IN_PROGRESS` if a later replay replaces it before it returns.',
    '## Handler failures',
    'Any other error is a handler failure: the attempt is counted and the message is [retried](../retries-and-dead-letters.md). These errors are also handler failures, regardless of their code:',
    [
      "- An error from the handler's own call to `ptk.publish`, `ptk.delays` or `send`, because it concerns the outgoing message.",
      '- In `subscribe`, an error that has one of these codes but is not a `ToolkitError`.',
    ].join('\n'),
    'To give up on a message, return `deadLetter(reason, detail)`. See [dead letters](../retries-and-dead-letters.md#dead-letters) for how to retry or discard it later.',
  );
