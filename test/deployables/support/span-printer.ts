import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { type SpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';

// Preloaded with `--import`, it prints each finished span as a line of JSON.

const printer: SpanProcessor = {
  onStart() {},
  onEnd({ name, attributes, parentSpanContext }) {
    const line = { span: name, attributes, parentId: parentSpanContext?.spanId };
    process.stdout.write(`${JSON.stringify(line)}\n`);
  },
  async forceFlush() {},
  async shutdown() {},
};

trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [printer] }));
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
