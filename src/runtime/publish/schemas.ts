import { type SchemaRevision, schemaSettingsOf } from '../../shared/backends/google/broker.ts';
import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { withSubject } from '../../shared/core/error-subject.ts';
import { ToolkitError, textOf } from '../../shared/core/errors.ts';
import { textWithGrant } from '../../shared/core/grants.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { allowedRevisions, type Unnumbered } from '../../shared/outbox/decide.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { SchemaValidators } from '../context/ports.ts';

/**
 * How often rejected messages may have a topic's schema read again. The calls count towards the
 * project's quota of administrator operations.
 */
const readsPerMinute = 5;
/** A transaction may be waiting. */
const answerMs = 6_000;
const pauseMs = { denied: 300_000, failed: 10_000 };

/** Why data fits none of the revisions that a topic accepts, if so. */
type FaultOf = (data: Uint8Array) => string | undefined;
const acceptsAll: FaultOf = () => undefined;

type TopicState = {
  faultOf?: Promise<FaultOf> | undefined;
  pausedUntilMs: number;
  minute: { readonly endMs: number; reads: number };
};

export type SchemaCheck = ReturnType<typeof createSchemaCheck>;

/**
 * Checks in this process whether messages fit their topic's schema, for those that are stored before
 * they are published. A message that cannot be checked passes: the topic still decides when it is
 * published.
 *
 * @returns the error of each message that does not fit. All must be of one topic, which
 * `resources.topic` has looked up.
 */
export function createSchemaCheck({
  broker,
  resources,
  loadSchemaValidators,
  system: { clock },
  log,
}: RuntimeContext) {
  const states = new Map<string, TopicState>();
  const warned = new Set<string>();

  const warnOnce = (topic: string, why: string, reason: string): void => {
    if (warned.has(`${topic} ${why}`)) return;
    warned.add(`${topic} ${why}`);
    const effect =
      "messages are stored without a check against their topic's schema, so an invalid message fails only after publish has returned";
    log.warn({ topic }, `${effect}: ${reason}`);
  };

  const ask = <T>(call: Promise<T>): Promise<T> =>
    withTimeout(clock, answerMs, 'the schema service', call, 'SERVICE_UNAVAILABLE');

  /** @param revisions newest first; the newest gives the reason */
  const compile = (
    topic: string,
    { validatorOf }: SchemaValidators,
    revisions: readonly SchemaRevision[],
    encoding: string,
  ): FaultOf => {
    try {
      const [newest, ...older] = revisions.map(validatorOf);
      return (data) => {
        const fault = newest?.(encoding, data);
        return fault && older.every((one) => one(encoding, data)) ? fault : undefined;
      };
    } catch (error) {
      // Any message may fit the revision that cannot be read.
      warnOnce(topic, 'unreadable', `the toolkit cannot read the schema (${textOf(error)})`);
      return acceptsAll;
    }
  };

  const read = async (topic: string): Promise<FaultOf> => {
    if (!broker.schemaRevisions || !loadSchemaValidators) return acceptsAll;
    const settings = schemaSettingsOf(await ask(broker.getTopic(topic)));
    if (!settings) return acceptsAll;
    const revisions = allowedRevisions(
      await ask(broker.schemaRevisions(settings.schema)),
      settings,
    );
    return compile(topic, await loadSchemaValidators(), revisions, settings.encoding);
  };

  const readInto = (state: TopicState, topic: string): Promise<FaultOf> => {
    const nowMs = clock.monotonicMs();
    if (nowMs >= state.minute.endMs) state.minute = { endMs: nowMs + 60_000, reads: 0 };
    state.minute.reads += 1;
    state.faultOf = read(topic).catch((error: unknown) => {
      const why = codeOf(error) === grpcCode.permissionDenied ? 'denied' : 'failed';
      state.faultOf = undefined;
      state.pausedUntilMs = clock.monotonicMs() + pauseMs[why];
      warnOnce(topic, why, textWithGrant(error, 'pubsub.viewer'));
      return acceptsAll;
    });
    return state.faultOf;
  };

  const refusalsBy = (faultOf: FaultOf, group: readonly Unnumbered[]) =>
    new Map(
      group.flatMap((one) => {
        const fault = faultOf(one.message.data);
        if (fault === undefined) return [];
        const text = `topic ${one.topic} rejects the message, which violates its schema: ${fault}`;
        return [[one, withSubject(new ToolkitError('REFUSED', text), one.message.data)] as const];
      }),
    );

  return async (group: readonly Unnumbered[]): Promise<ReadonlyMap<Unnumbered, ToolkitError>> => {
    const topic = group[0]?.topic;
    if (topic === undefined || !resources.hasSchema(topic)) return new Map();
    const state = states.getOrInsertComputed(topic, () => ({
      pausedUntilMs: 0,
      minute: { endMs: 0, reads: 0 },
    }));
    if (clock.monotonicMs() < state.pausedUntilMs) return new Map();
    const old = state.faultOf;
    const refusals = refusalsBy(await (old ?? readInto(state, topic)), group);
    if (!old || refusals.size === 0) return refusals;
    // The topic or its schema may have changed since it was read.
    const mayRead =
      state.minute.reads < readsPerMinute || clock.monotonicMs() >= state.minute.endMs;
    const fresh = state.faultOf === old && mayRead ? readInto(state, topic) : state.faultOf;
    return refusalsBy((await fresh) ?? acceptsAll, [...refusals.keys()]);
  };
}
