import { attribute, type Message } from '../../shared/core/message.ts';
import { messageLimits, sizeOf } from '../../shared/core/message-limits.ts';
import { ownAttributes } from '../../shared/core/publishing.ts';
import {
  type TraceContext,
  traceAttributesFor,
  traceContextIn,
} from '../../shared/core/trace-context.ts';
import type { ExecutorOptions } from '../../shared/execution/executor.ts';
import type { Published } from './message.ts';
import type { Prepared } from './prepare.ts';

type Write = (messages: readonly Prepared[]) => Promise<Published[]>;

/**
 * Spans around what a runtime publishes and handles. The context travels in the message's
 * attributes, so code that stores or relays it needs none of this.
 */
export type Tracing = {
  /**
   * Calls `write` at once, with the messages carrying the context of a new span, which ends with
   * it.
   */
  sending(messages: readonly Prepared[], write: Write): Promise<Published[]>;
  /**
   * Runs each call of a handler in a span: a child of the span that sent its message, or for a
   * batch with a link to each of those.
   */
  processing(subscription: string, isBatched: boolean): ExecutorOptions['trace'];
  /**
   * Removes the trace context of the message being handled, so that messages published by its
   * handler continue the handler's span.
   */
  withoutReceived(attributes: Message['attributes']): Message['attributes'];
};

export const noTracing: Tracing = {
  sending: (messages, write) => write(messages),
  processing: () => undefined,
  withoutReceived: (attributes) => attributes,
};

/**
 * Adds a trace context unless the publisher set one. A message at a limit gets none, because
 * tracing must not make a publish fail.
 */
export function withTraceContext(one: Prepared, context: TraceContext): Prepared {
  const { draft, unnumbered, mostBytes } = one;
  const { message } = unnumbered;
  const numbered = {
    ...message,
    attributes: { ...message.attributes, [attribute.stream]: unnumbered.stream },
  };
  const room = {
    count: ownAttributes - Object.keys(draft.attributes ?? {}).length,
    bytes: mostBytes - sizeOf(numbered),
    valueBytes: messageLimits.value,
  };
  const added = traceAttributesFor(
    message.attributes,
    traceContextIn(message.attributes) ?? context,
    room,
  );
  return {
    ...one,
    draft: { ...draft, attributes: { ...draft.attributes, ...added } },
    unnumbered: {
      ...unnumbered,
      message: { ...message, attributes: { ...message.attributes, ...added } },
    },
  };
}
