import { ToolkitError, textOf } from '../../shared/core/errors.ts';
import { textWithGrant } from '../../shared/core/grants.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { type SchemaRevision, schemaSettingsOf } from '../../shared/google/broker.ts';
import { codeOf, grpcCode } from '../../shared/google/grpc.ts';
import { allowedRevisions, type Unnumbered } from '../../shared/outbox/decide.ts';
import type { RuntimeContext } from '../context/context.ts';

/**
 * The calls count towards the project's quota of administrator operations, which a busy publisher
 * must not use up.
 */
const callsPerMinute = 1_200;
const messagesAtOnce = 20;
/** An oversized request fails with the same status as data that does not match the schema. */
const maxBytes = 1_000_000;
/** A transaction may be waiting. */
const answerMs = 6_000;
const pauseMs = { denied: 300_000, failed: 10_000 };

/** The revisions that a topic accepts, newest first; none if it has no schema. */
type Accepted = { readonly encoding: string; readonly revisions: readonly SchemaRevision[] };

export type SchemaCheck = ReturnType<typeof createSchemaCheck>;

/**
 * Asks Pub/Sub whether messages fit their topic's schema, for those that are stored before they are
 * published. A message that cannot be checked passes: the topic still decides when it is published.
 *
 * @returns the error of each message that does not fit. All must be of one topic, which
 * `resources.topic` has looked up.
 */
export function createSchemaCheck<Transaction>({
  broker,
  resources,
  system,
  log,
}: RuntimeContext<Transaction>) {
  const { clock } = system;
  const accepted = new Map<string, Promise<Accepted>>();
  const pausedUntilMs = new Map<string, number>();
  const warned = new Set<string>();
  let minute = { endMs: 0, calls: 0 };

  const ask = async <T>(call: () => Promise<T>): Promise<T> => {
    if (clock.monotonicMs() >= minute.endMs)
      minute = { endMs: clock.monotonicMs() + 60_000, calls: 0 };
    if (minute.calls >= callsPerMinute)
      throw new Error(`a process makes at most ${callsPerMinute} such calls a minute`);
    minute.calls += 1;
    return withTimeout(clock, answerMs, 'the schema service', call(), 'SERVICE_UNAVAILABLE');
  };

  const lookUp = async (topic: string): Promise<Accepted> => {
    const { schemas } = broker;
    const settings = schemaSettingsOf(await ask(() => broker.getTopic(topic)));
    if (!settings || !schemas) return { encoding: '', revisions: [] };
    return {
      encoding: settings.encoding,
      revisions: allowedRevisions(await ask(() => schemas.revisions(settings.schema)), settings),
    };
  };

  /** The newest revision's error, if every revision rejects the data. */
  const faultOf = async ({ encoding, revisions }: Accepted, data: Uint8Array): Promise<unknown> => {
    let fault: unknown;
    for (const revision of revisions) {
      try {
        await ask(async () => broker.schemas?.validate(revision, encoding, data));
        return undefined;
      } catch (error) {
        if (codeOf(error) !== grpcCode.invalidArgument) throw error;
        fault ??= error;
      }
    }
    return fault;
  };

  /**
   * The topic or its schema may have changed, so a rejection counts only after a look-up that began
   * during this check.
   */
  const refusalOf = async (
    topic: string,
    data: Uint8Array,
    old: Promise<Accepted> | undefined,
  ): Promise<ToolkitError | undefined> => {
    const known = accepted.get(topic) ?? lookUp(topic);
    accepted.set(topic, known);
    const fault = await faultOf(await known, data);
    if (fault === undefined) return undefined;
    if (known !== old)
      return new ToolkitError(
        'REFUSED',
        `topic ${topic} rejects the message: ${textOf(fault)}`,
        fault,
      );
    if (accepted.get(topic) === old) accepted.delete(topic);
    return refusalOf(topic, data, old);
  };

  const pause = (topic: string, error: unknown): undefined => {
    const why = codeOf(error) === grpcCode.permissionDenied ? 'denied' : 'failed';
    accepted.delete(topic);
    pausedUntilMs.set(topic, clock.monotonicMs() + pauseMs[why]);
    if (warned.has(`${topic} ${why}`)) return;
    warned.add(`${topic} ${why}`);
    const effect =
      "messages are stored without a check against their topic's schema, so an invalid message fails only after publish has returned";
    log.warn({ topic }, `${effect}: ${textWithGrant(error, 'pubsub.viewer')}`);
  };

  return async (group: readonly Unnumbered[]): Promise<ReadonlyMap<Unnumbered, ToolkitError>> => {
    const refusals = new Map<Unnumbered, ToolkitError>();
    const topic = group[0]?.topic;
    if (topic === undefined || !resources.hasSchema(topic)) return refusals;
    const old = accepted.get(topic);
    const check = async (one: Unnumbered) => {
      if (one.message.data.length > maxBytes) return;
      const refusal = await refusalOf(topic, one.message.data, old).catch((error: unknown) =>
        pause(topic, error),
      );
      if (refusal) refusals.set(one, refusal);
    };
    for (
      let from = 0;
      from < group.length && clock.monotonicMs() >= (pausedUntilMs.get(topic) ?? 0);
      from += messagesAtOnce
    )
      await Promise.all(group.slice(from, from + messagesAtOnce).map(check));
    return refusals;
  };
}
