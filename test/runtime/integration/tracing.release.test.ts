import { PubSub } from '@google-cloud/pubsub';
import * as googleTracing from '@google-cloud/pubsub/build/src/telemetry-tracing.js';
import { context, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { checkOut } from '../../../examples/traced.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import {
  type Delivered,
  deadLetter,
  type Outgoing,
  retry,
  type SubscribeOptions,
  type Toolkit,
} from '../../../src/entry/index.ts';
import { otelTracing } from '../../../src/runtime/context/otel-tracing.ts';
import { pubsubSettings } from '../../../src/shared/backends/google/broker.ts';
import { createExecutor } from '../../../src/shared/execution/executor.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { numberings } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const { connectedAnew, connected, emulator, waitingKeys } = connections();
const exporter = new InMemorySpanExporter();
const register = () =>
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }),
  );

beforeEach(() => {
  exporter.reset();
  register();
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
});
afterEach(() => {
  trace.disable();
  context.disable();
});

const spans = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
const ended = async (name: string, count = 1) => {
  await expect.poll(() => spans(name).length).toBeGreaterThanOrEqual(count);
  return spans(name);
};

/** The path from the root span to this span, as `root > parent > span`. */
function lineOf(span: ReturnType<typeof spans>[number] | undefined): string {
  const parent = exporter
    .getFinishedSpans()
    .find((other) => other.spanContext().spanId === span?.parentSpanContext?.spanId);
  return parent ? `${lineOf(parent)} > ${span?.name}` : String(span?.name);
}
const linesOf = (name: string) => () => spans(name).map(lineOf).sort();

const inTrace = <T>(name: string, work: () => Promise<T>) =>
  trace
    .getTracer('app')
    .startActiveSpan(name, { root: true }, (span) => work().finally(() => span.end()));

async function received(
  ptk: Toolkit,
  name = 'orders',
  options: Omit<SubscribeOptions, 'transaction'> = {},
) {
  const got: Delivered[] = [];
  await ptk.subscribe(name, (message) => void got.push(message), options);
  return async (count = 1) => {
    await expect.poll(() => got.length).toBe(count);
    return got;
  };
}

const traceId = '0af7651916cd43dd8448eb211c80319c';
const traceparent = `00-${traceId}-b7ad6b7169203331-01`;
const traceNames = ({ attributes }: Delivered) =>
  Object.keys(attributes).filter((name) => name.includes('trace'));

describe('one trace', () => {
  test('runs through the delay of the example into the handler’s own span', async () => {
    await checkOut(await connectedAnew());
    await expect
      .poll(linesOf('charge'))
      .toEqual(['checkout > send orders > process billing > charge']);
    const common = { 'messaging.system': 'gcp_pubsub', 'messaging.message.body.size': 12 };
    expect(spans('send orders')).toMatchObject([
      {
        kind: SpanKind.PRODUCER,
        attributes: {
          ...common,
          'messaging.operation.type': 'send',
          'messaging.destination.name': 'orders',
        },
      },
    ]);
    expect(spans('process billing')).toMatchObject([
      {
        kind: SpanKind.CONSUMER,
        attributes: {
          ...common,
          'messaging.operation.name': 'process',
          'messaging.destination.subscription.name': 'billing',
        },
        links: [{ context: { spanId: spans('send orders')[0]?.spanContext().spanId } }],
      },
    ]);
  });

  test.each(numberings)(
    'continues through a parked message, separately from its predecessor’s trace (%s)',
    async (numbering) => {
      const ptk = await connectedAnew({ numbering });
      await received(ptk, 'orders', { fifo: { holdMs: 0 } });
      await inTrace('head', () =>
        ptk.publish('orders', { stream: 's', text: '1', id: 'head', delayMs: 3_600_000 }),
      );
      await inTrace('parked', () => ptk.publish('orders', { stream: 's', text: '2' }));
      await expect.poll(storedIn(ptk, 'parked').count).toBe(1);
      await ptk.delays.reschedule('head', { delayMs: 0 });
      await expect
        .poll(linesOf('process orders'))
        .toEqual(['head > send orders > process orders', 'parked > send orders > process orders']);
    },
  );

  test('runs through the relay of a process that does not trace, and on through a handler’s send', async () => {
    const ptk = await connectedAnew({ relay: false });
    await ptk.subscribe('orders', (_, { send }) => send({ topic: 'mails', text: 'm' }), {
      transaction: true,
    });
    await received(ptk, 'mails');
    await userData(ptk).transaction((transaction) =>
      inTrace('web', () => ptk.publish('orders', { key: 'k', text: 'a' }, { transaction })),
    );
    await connected({ trace: false });
    await expect
      .poll(linesOf('process mails'))
      .toEqual(['web > send orders > process orders > send mails > process mails']);
  });

  test('has each run of a failing handler, without the error’s text, and the log has its id', async () => {
    const lines: [object, string][] = [];
    const keep = (...line: [object, string]) => void lines.push(line);
    const ptk = await connectedAnew({ log: { debug() {}, info: keep, warn: keep, error: keep } });
    let runs = 0;
    await ptk.subscribe('orders', () => {
      if (++runs === 1) throw new TypeError('secret');
      return runs === 2 ? deadLetter('refused', 'secret') : undefined;
    });
    await inTrace('web', () => ptk.publish('orders', { stream: 's', text: 'secret' }));
    await expect.poll(() => ptk.deadLetters.retry({})).toBe(1);
    const all = await ended('process orders', 3);
    expect(all.map(lineOf)).toEqual(Array(3).fill('web > send orders > process orders'));
    expect(all.map(({ status, attributes }) => [status.code, attributes['error.type']])).toEqual([
      [SpanStatusCode.ERROR, 'TypeError'],
      [SpanStatusCode.ERROR, 'refused'],
      [SpanStatusCode.UNSET, undefined],
    ]);
    expect(
      JSON.stringify(all.map(({ attributes, events, status }) => [attributes, events, status])),
    ).not.toContain('secret');
    const about = { traceId: all[0]?.spanContext().traceId };
    // The log lines about messages. A dead letter is logged only after it was published to the
    // dead-letter topic, so its retry may finish before that line appears.
    const ofMessages = () => lines.filter(([fields]) => 'messageId' in fields);
    await expect.poll(ofMessages).toMatchObject([
      [about, 'handler failed'],
      [about, 'dead letter'],
    ]);
  });

  test('is joined from either form of attribute, with its state and its sampling decision', async () => {
    const ptk = await connectedAnew();
    const got = await received(ptk);
    for (const attributes of [
      { traceparent: traceparent.replace(/01$/, '00') },
      { traceparent, tracestate: 'a=1', googclient_traceparent: 'broken' },
      {
        googclient_traceparent: traceparent,
        googclient_tracestate: 'a=1',
        traceparent: traceparent.replace('0af', 'fff'),
      },
    ])
      await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from('a'), attributes });
    await got(3);
    const contexts = (await ended('process orders', 2)).map((span) => span.spanContext());
    expect(contexts.map((one) => [one.traceId, one.traceState?.get('a')])).toEqual(
      Array(2).fill([traceId, '1']),
    );
  });

  test('runs from and to Google’s client with its own tracing', async () => {
    const ptk = await connectedAnew();
    await received(ptk);
    await createSubscription(ptk, 'mails');
    const settings = pubsubSettings(ptk.projectId, emulator().env.PUBSUB_EMULATOR_HOST);
    const google = new PubSub({ ...settings, enableOpenTelemetryTracing: true });
    const subscription = google.subscription('mails').on('message', (message) => message.ack());
    onTestFinished(async () => {
      await subscription.close();
      await google.close();
      // `enableOpenTelemetryTracing` turns tracing on for the whole process, which other test files
      // share. The function that turns it off again has no type declaration.
      Reflect.get(googleTracing, 'setGloballyEnabled')(false);
    });
    await inTrace('theirs', () => google.topic('orders').publishMessage({ json: {} }));
    await inTrace('ours', () => ptk.publish('mails', { json: {} }));
    await expect
      .poll(linesOf('process orders'))
      .toEqual(['theirs > orders create > process orders']);
    await expect.poll(linesOf('mails subscribe')).toEqual(['ours > send mails > mails subscribe']);
  });
});

describe('one trace, in manual time,', () => {
  const time = manualTime();
  const manual = connections({ time });

  test.each([undefined, 's'])(
    'runs through a stored retry into another process (stream: %s)',
    async (stream) => {
      const first = await manual.connectedAnew();
      await first.subscribe('orders', () => retry({ delayMs: 3_600_000 }));
      await inTrace('web', () => first.publish('orders', { stream, text: 'a' }));
      await expect.poll(storedIn(first, 'retries').count).toBe(1);
      await expect.poll(() => manual.backlog('orders')).toBe(0);
      await first.close();
      await received(await manual.connected());
      await time.advance(3_600_000);
      const all = await ended('process orders', 2);
      expect(
        all.map((span) => [lineOf(span), span.attributes['ptk.attempt'], span.status.code]),
      ).toEqual(Array(2).fill(['web > send orders > process orders', 1, SpanStatusCode.UNSET]));
    },
  );
});

describe('trace attributes', () => {
  test('do not make a publisher’s retry a conflict, or a new message', async () => {
    const ptk = await connectedAnew();
    const got = await received(ptk);
    const messages: Outgoing[] = [
      { key: 'plain', text: 'a' },
      { key: 'numbered', stream: 's', text: 'a' },
      { key: 'delayed', stream: 't', text: 'a', delayMs: 3_600_000 },
    ];
    const first = await inTrace('first', () => ptk.publish('orders', messages));
    await got(2);
    const second = await inTrace('second', () => ptk.publish('orders', messages));
    expect(second.map(({ sequence }) => sequence)).toEqual(first.map(({ sequence }) => sequence));
    await expect.poll(() => waitingKeys('orders')).toEqual([]);
    expect([await ptk.deadLetters.count(), spans('process orders').length]).toEqual([0, 2]);
    expect(spans('send orders')[0]?.attributes['messaging.batch.message_count']).toBe(3);
  });

  test('are left out where a message is at a limit', async () => {
    const ptk = await connectedAnew();
    const got = await received(ptk);
    const attributes = (length: number) =>
      Object.fromEntries(Array.from({ length }, (_, index) => [`a${index}`, '']));
    await ptk.publish('orders', [
      ...[83, 84, 85].map((count) => ({ stream: 's', text: 'a', attributes: attributes(count) })),
      { key: 'k', stream: 's', text: 'a'.repeat(1_000_000 - 'ptk-keykptk-streams'.length) },
    ]);
    expect((await got(4)).map((message) => traceNames(message).length)).toEqual([2, 1, 0, 0]);
  });

  test('that a handler passes on are replaced, and do not change the key of its message', async () => {
    const ptk = await connectedAnew();
    const keys: string[] = [];
    await ptk.subscribe('orders', async ({ attributes }) => {
      const untraced = Object.fromEntries(
        Object.entries(attributes).filter(([name]) => !name.includes('trace')),
      );
      for (const passed of [attributes, { ...attributes }, untraced])
        keys.push((await ptk.publish('mails', { text: 'm', attributes: passed })).key);
    });
    const got = await received(ptk, 'mails');
    await ptk.publish('orders', { key: 'k', text: 'a' });
    await expect.poll(() => keys).toEqual(Array(3).fill(expect.stringMatching(/^k\/./)));
    expect(new Set(keys).size).toBe(1);
    await ptk.pubsub
      .topic('orders')
      .publishMessage({ json: {}, attributes: { googclient_traceparent: traceparent } });
    for (const { attributes } of await got(4))
      expect(attributes.traceparent).toBe(attributes.googclient_traceparent);
    const line = 'process orders > send mails > process mails';
    await expect
      .poll(linesOf('process mails'))
      .toEqual([line, line, line, `send orders > ${line}`]);
  });

  test('that a publisher has set are kept', async () => {
    const ptk = await connectedAnew();
    const got = await received(ptk);
    await inTrace('web', () => ptk.publish('orders', { text: 'a', attributes: { traceparent } }));
    expect(await got()).toMatchObject([
      { attributes: { traceparent, googclient_traceparent: traceparent } },
    ]);
    expect(spans('send orders')).toMatchObject([{ links: [{ context: { traceId } }] }]);
  });

  test('are not added with trace: false, nor until an SDK is registered', async () => {
    trace.disable();
    const ptk = await connectedAnew();
    const off = await connected({ trace: false });
    const got = await received(off);
    await ptk.publish('orders', { stream: 's', text: 'no SDK' });
    register();
    await off.publish('orders', { stream: 's', text: 'off' });
    await ptk.publish('orders', { stream: 's', text: 'on' });
    expect((await got(3)).map((message) => traceNames(message).length)).toEqual([0, 0, 2]);
    const ours = exporter
      .getFinishedSpans()
      .filter(({ instrumentationScope }) => instrumentationScope.name === 'pubsub-toolkit');
    expect(ours.map(({ name }) => name)).toEqual(['send orders']);
  });
});

// Firestore's client hands whatever a transaction throws to the SDK's `recordException`.
test.each([undefined, { waitMs: 0 }])(
  'a transaction is rolled back for a verdict while an SDK records (batch: %o)',
  async (batch) => {
    const warnings: string[] = [];
    const ptk = await connectedAnew({
      log: { ...silentLog, warn: (_, text) => void warnings.push(text) },
    });
    const refuse = () => deadLetter('refused', 'no such customer');
    await (batch
      ? ptk.subscribe('orders', refuse, { transaction: true, batch })
      : ptk.subscribe('orders', refuse, { transaction: true }));
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await expect.poll(() => warnings.length).toBeGreaterThan(0);
    expect(warnings).toEqual(['dead letter']);
  },
);

test('a publish that fails has the code of its error', async () => {
  const ptk = await connectedAnew({ create: false });
  await expect(ptk.publish('orders', { text: 'a' })).rejects.toThrow();
  expect(spans('send orders')).toMatchObject([
    { status: { code: SpanStatusCode.ERROR }, attributes: { 'error.type': 'NOT_FOUND' } },
  ]);
});

test('a batch has one span, in a trace of its own, with a link to each message that has a context', async () => {
  const insert = () => trace.getTracer('app').startSpan('insert').end();
  const { execute } = createExecutor({ consumer: 'rows', system, log: console }, insert, {
    isBatched: true,
    trace: otelTracing('shop', silentLog).processing('rows', true),
  });
  const messages = [testMessage({ messageId: '7', attributes: { traceparent } }), testMessage({})];
  await inTrace('other', () =>
    execute(messages.map((message) => ({ message, context: {}, holds: [] })) as never),
  );
  expect(linesOf('insert')()).toEqual(['process rows > insert']);
  expect(spans('process rows')).toMatchObject([
    {
      attributes: { 'messaging.batch.message_count': 2 },
      links: [{ context: { traceId }, attributes: { 'messaging.message.id': '7' } }],
    },
  ]);
});
