import {
  type Attributes,
  context as contexts,
  createContextKey,
  createTraceState,
  isSpanContextValid,
  type Link,
  type ProxyTracerProvider,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { guardedSpan, runOnceWithin } from '../../shared/backends/google/guarded-tracer.ts';
import { errorCodeOf, keptFailureOf } from '../../shared/core/errors.ts';
import { type Message, type OutgoingMessage, positionOf } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { createGuard } from '../../shared/core/observers.ts';
import type { Log } from '../../shared/core/ports.ts';
import {
  parseTraceparent,
  type TraceContext,
  traceContextIn,
  withoutContextsOf,
} from '../../shared/core/trace-context.ts';
import { type Tracing, withTraceContext } from './tracing.ts';

const scope = 'pubsub-toolkit';

/** Holds the attributes of the messages whose handler is running. */
const receivedKey = createContextKey('pubsub-toolkit received messages');

/**
 * `undefined` while no SDK is registered. Checked for each message, because an SDK may start after
 * `connect`.
 */
function registeredTracer(): Tracer | undefined {
  const provider: Partial<ProxyTracerProvider> = trace.getTracerProvider();
  return provider.getDelegateTracer ? provider.getDelegateTracer(scope) : trace.getTracer(scope);
}

/**
 * Creates spans that follow OpenTelemetry's messaging conventions. Like Google's clients, it uses
 * W3C Trace Context regardless of the propagator. Every call into the user's SDK is guarded.
 */
export function otelTracing(projectId: string, log: Log): Tracing {
  const guard = createGuard('tracer', log);
  const operation = (name: 'send' | 'process', destination: string): Attributes => ({
    'messaging.system': 'gcp_pubsub',
    'messaging.operation.name': name,
    'messaging.operation.type': name,
    'messaging.destination.name': shortName(destination),
    ...(name === 'process' && {
      'messaging.destination.subscription.name': shortName(destination),
    }),
    'gcp.project_id': /^projects\/([^/]+)\//.exec(destination)?.[1] ?? projectId,
  });

  return {
    sending(messages, write) {
      const tracer = guard(registeredTracer);
      const [first] = messages;
      if (!tracer || !first) return write(messages);
      const { topic, message, stream } = first.unnumbered;
      const isSingle = messages.length === 1;
      const options = {
        kind: SpanKind.PRODUCER,
        attributes: {
          ...operation('send', topic),
          ...(isSingle
            ? aboutMessage(message, stream)
            : { 'messaging.batch.message_count': messages.length }),
        },
        links: messages.flatMap(({ unnumbered }) => linkTo(unnumbered.message)),
      };
      const started = guard(() => tracer.startSpan(`send ${shortName(topic)}`, options));
      const span = guardedSpan(guard, started);
      const context = guard(() => traceContextOf(span.spanContext()));
      // The span is not made active: timers and listeners that this publish happens to start would
      // stay in it.
      return ending(span, async () => {
        const published = await write(
          context ? messages.map((one) => withTraceContext(one, context)) : messages,
        );
        const [{ messageId, sequence, dueAt } = {}] = isSingle ? published : [];
        span.setAttributes({
          'messaging.message.id': messageId,
          'ptk.sequence': sequence,
          'ptk.deliver_at': dueAt?.toISOString(),
        });
        return published;
      });
    },

    processing: (name, isBatched) => (jobs, run) => {
      const tracer = guard(registeredTracer);
      if (!tracer) return run();
      const [{ message, context }] = jobs;
      const subscription = name || message.subscription;
      // By default, SDKs keep only 128 links of a span.
      const links = isBatched
        ? jobs.flatMap((job) => linkTo(job.message, aboutReceived(job.message)))
        : linkTo(message);
      const about = isBatched
        ? { 'messaging.batch.message_count': jobs.length }
        : aboutReceived(message, context.attempt ?? 1);
      // Never use the active context: it is that of the push request, or of the `subscribe` call.
      const parent =
        links[0] && !isBatched
          ? trace.setSpanContext(ROOT_CONTEXT, links[0].context)
          : ROOT_CONTEXT;
      const attributes = { ...operation('process', subscription), ...about };
      const options = { kind: SpanKind.CONSUMER, attributes, links };
      const started = guard(() =>
        tracer.startSpan(`process ${shortName(subscription)}`, options, parent),
      );
      if (!started) return run();
      const span = guardedSpan(guard, started);
      const received = jobs.map(({ message }) => message.attributes);
      return ending(span, async () => {
        // The handler gets the SDK's own span, because an SDK may recognise its spans by identity.
        const active = trace.setSpan(ROOT_CONTEXT, started).setValue(receivedKey, received);
        const outcomes = await runOnceWithin(guard, (enter) => contexts.with(active, enter), run);
        const { verdict, thrown } = outcomes.find(({ kind }) => kind !== 'done') ?? {};
        if (thrown) recordError(span, thrown.error);
        else span.setAttribute('ptk.verdict', verdict?.kind ?? 'ack');
        if (!thrown && verdict?.kind === 'deadLetter') markFailed(span, verdict.reason);
        return outcomes;
      });
    },

    withoutReceived(attributes) {
      const active = guard(() => contexts.active());
      const received = guard(() => active?.getValue(receivedKey)) as
        | readonly Message['attributes'][]
        | undefined;
      return received ? withoutContextsOf(received, attributes) : attributes;
    },
  };
}

/** Ends a span when its work finishes. */
async function ending<T>(span: Span, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    recordError(span, error);
    throw error;
  } finally {
    span.end();
  }
}

/** An error's message is not recorded, because it may contain payload data. */
function recordError(span: Span, error: unknown): void {
  const { name, code, place } = keptFailureOf(error);
  // A sink's stored failure has the HTTP status as its code, but trace queries match the toolkit's.
  const type = (error instanceof Error && (errorCodeOf(error) || code || name)) || '_OTHER';
  markFailed(span, type);
  span.addEvent('exception', {
    'exception.type': type,
    ...(place && { 'exception.stacktrace': `at ${place}` }),
  });
}

const markFailed = (span: Span, type: string) =>
  span.setAttribute('error.type', type).setStatus({ code: SpanStatusCode.ERROR });

const aboutMessage = ({ data, orderingKey }: OutgoingMessage, stream?: string): Attributes => ({
  'messaging.message.body.size': data.length,
  ...(orderingKey && { 'messaging.gcp_pubsub.message.ordering_key': orderingKey }),
  ...(stream && { 'ptk.stream': stream }),
});

function aboutReceived(message: Message, attempt?: number): Attributes {
  const { messageId, deliveryAttempt } = message;
  const { stream, sequence } = positionOf(message);
  return {
    'messaging.message.id': messageId,
    ...aboutMessage(message, stream),
    ...(deliveryAttempt && { 'messaging.gcp_pubsub.message.delivery_attempt': deliveryAttempt }),
    ...(sequence && { 'ptk.sequence': sequence }),
    ...(attempt && { 'ptk.attempt': attempt }),
  };
}

/** A link to the span whose context a message carries, if it carries one. */
function linkTo(message: Pick<Message, 'attributes'>, attributes?: Attributes): Link[] {
  const { traceparent, tracestate } = traceContextIn(message.attributes) ?? {};
  const ids = parseTraceparent(traceparent);
  if (!ids) return [];
  const context = {
    ...ids,
    isRemote: true,
    ...(tracestate && { traceState: createTraceState(tracestate) }),
  };
  return [{ context, ...(attributes && { attributes }) }];
}

/**
 * An unsampled span still has a context, which tells subscribers not to sample. A suppressed span
 * has none.
 */
function traceContextOf(context: SpanContext): TraceContext | undefined {
  if (!isSpanContextValid(context)) return undefined;
  const flags = (context.traceFlags & 0xff).toString(16).padStart(2, '0');
  return {
    traceparent: `00-${context.traceId}-${context.spanId}-${flags}`,
    tracestate: context.traceState?.serialize(),
  };
}
