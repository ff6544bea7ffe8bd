import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { NoopSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { afterEach, expect, test, vi } from 'vitest';
import { lines } from '../../support/clients/pushes.ts';
import { failures } from '../../support/fakes/failing-observers.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, waitingKeys } = connections();
const { throws, rejects } = failures;

afterEach(() => {
  trace.disable();
  context.disable();
  vi.restoreAllMocks();
});

/**
 * Faulty methods that replace those of the OpenTelemetry SDK's tracer provider, span processor and
 * context manager.
 */
type Faults = {
  readonly provider?: object;
  readonly processor?: object;
  readonly manager?: object;
};

const withSpan = (span: object): Faults => ({
  provider: { getTracer: () => ({ startSpan: () => span, startActiveSpan: throws }) },
});
const spanWith = (fail: () => never) => ({
  spanContext: fail,
  setAttribute: fail,
  setAttributes: fail,
  end: fail,
});
const throwsAfterCallback = (_: unknown, callback: () => unknown) => {
  callback();
  throws();
};

test.each<[string, Faults]>([
  ['a provider that throws', { provider: { getTracer: throws } }],
  ['a processor that throws as a span starts', { processor: { onStart: throws } }],
  ['a processor that throws as a span ends', { processor: { onEnd: throws } }],
  ['a span that throws', withSpan(spanWith(throws))],
  ['a span that rejects', withSpan(spanWith(rejects))],
  ['a context manager that throws before its callback', { manager: { with: throws } }],
  ['a context manager that throws after its callback', { manager: { with: throwsAfterCallback } }],
  ['a context manager that rejects', { manager: { with: rejects } }],
])('%s changes no publish or delivery, and is reported once', async (_, faults) => {
  vi.spyOn(console, 'error').mockImplementation(() => {});
  const { log, logged } = lines();
  const ptk = await connectedAnew({ log });
  const runs: string[] = [];
  await ptk.subscribe('orders', ({ key }) => void runs.push(key), { transaction: true });
  const spanProcessors = [Object.assign(new NoopSpanProcessor(), faults.processor)];
  const provider = Object.assign(new TracerProvider({ spanProcessors }), faults.provider);
  trace.setGlobalTracerProvider(provider);
  context.setGlobalContextManager(
    Object.assign(new AsyncLocalStorageContextManager(), faults.manager),
  );

  for (const key of ['a', 'b']) await ptk.publish('orders', { key, stream: 's', text: key });
  await ptk.settled();
  expect({ runs, unacked: waitingKeys('orders'), logged }).toEqual({
    runs: ['a', 'b'],
    unacked: [],
    logged: [expect.stringMatching(/^the tracer failed/)],
  });
});
