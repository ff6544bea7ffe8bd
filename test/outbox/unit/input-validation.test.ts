import { describe, expect, test } from 'vitest';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { createPublisher } from '../../../src/low-level/publisher.ts';
import { createSequencer } from '../../../src/low-level/sequencer.ts';
import type { SequencerParts } from '../../../src/shared/outbox/sequencer.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

/**
 * Creates fake dependencies, such as stores and publishers, that record each method call and never
 * respond.
 */
function watched() {
  const calls: string[] = [];
  const port = <T>(name: string) =>
    new Proxy({} as T & object, {
      get: (_, method) => () => {
        calls.push(`${name}.${String(method)}`);
        return new Promise(() => {});
      },
    });
  return { calls, port };
}

/** Every API that accepts a user's message, called without type checks as in plain JavaScript. */
const ways: Record<
  string,
  (draft: never, port: ReturnType<typeof watched>['port']) => Promise<unknown>
> = {
  'a publisher': (draft, port) =>
    createPublisher({ publisher: port('publisher'), topic: 't', system: manualSystem() })(
      plain(draft),
    ),
  'a sequencer': (draft, port) => sequencer(port).publish(draft),
  'a strict sequencer': (draft, port) => sequencer(port, { topicOrder: 'strict' }).publish(draft),
  'a compact sequencer': (draft, port) => sequencer(port, { mode: 'compact' }).publish(draft),
  'a sequencer within a transaction': (draft, port) => sequencer(port).publishWithin({}, draft),
  'a sequencer with a list': (draft, port) => sequencer(port).publishWithin({}, [good, draft]),
  'an outbox': (draft, port) => outbox(port).add({}, draft),
  'an outbox with a list': (draft, port) => outbox(port).add({}, [good, draft]),
  'a delay': (draft, port) => delays(port).schedule(plain(draft), { id: 'd', inMs: 1_000 }),
};
const plain = (draft: object) => ({ ...draft, stream: undefined, topic: undefined }) as never;
type Port = ReturnType<typeof watched>['port'];
const sequencer = (port: Port, more: Partial<SequencerParts> = {}) =>
  createSequencer({
    streams: port<StreamStore>('streams'),
    publisher: port('publisher'),
    system: manualSystem(),
    log: silentLog,
    ...more,
  });
const outbox = (port: Port) =>
  createOutbox({ streams: port<StreamStore>('streams'), system: manualSystem() });
const delays = (port: Port) =>
  setUpDelay(
    {},
    {},
    {
      ledger: port('ledger'),
      payloads: port('payloads'),
      scheduler: port('scheduler'),
      publisher: port('publisher'),
    },
  ).delays;

const good = { key: 'k', stream: 's', topic: 't', data: 'x' };
const bad: [string, object, string][] = [
  ['an object as data', { data: { id: 17 } }, 'data is of type Object'],
  ['no body', { data: undefined }, 'data is of type undefined'],
  ['a symbol as json', { data: undefined, json: Symbol() }, 'json holds a value of type symbol'],
  ['a non-string attribute', { attributes: { total: 17 } }, 'attributes.total is of type number'],
  ['a non-string ordering key', { orderingKey: 17 }, 'orderingKey is of type number'],
];

describe.each(Object.keys(ways))('%s', (way) => {
  test.each(bad)('rejects %s before any I/O, naming the field', async (_, more, reason) => {
    const { calls, port } = watched();
    const refusal = { code: 'MALFORMED_MESSAGE', message: expect.stringContaining(reason) };
    await expect(ways[way]?.({ ...good, ...more } as never, port)).rejects.toMatchObject(refusal);
    expect(calls).toEqual([]);
  });
});

const keyed = [
  'a publisher',
  'a sequencer',
  'a sequencer within a transaction',
  'an outbox',
  'a delay',
];
const streamed = [
  'a sequencer',
  'a compact sequencer',
  'a sequencer within a transaction',
  'an outbox',
];
test.each<[string, object, string]>([
  ...keyed.flatMap((way): [string, object, string][] => [
    [way, { key: 17 }, 'key is of type number'],
    [way, { key: null }, 'key is of type null'],
  ]),
  ...streamed.flatMap((way): [string, object, string][] => [
    [way, { stream: 17 }, 'stream is of type number'],
    [way, { stream: null }, 'stream is of type null'],
    [way, { topic: undefined }, 'topic is of type undefined'],
    [way, { topic: 17 }, 'topic is of type number'],
  ]),
  ['a sequencer within a transaction', { stream: undefined }, 'stream is of type undefined'],
  ['a delay', { target: 17 }, 'target is of type number'],
  ['a delay', { target: 'other' }, 'ptk-target is "other"; it must be one of final'],
])('%s refuses %o', async (way, more, reason) => {
  const { calls, port } = watched();
  const refusal = { code: 'MALFORMED_MESSAGE', message: expect.stringContaining(reason) };
  await expect(ways[way]?.({ ...good, ...more } as never, port)).rejects.toMatchObject(refusal);
  expect(calls).toEqual([]);
});

test('schedule copies the body, so the caller’s later changes have no effect', async () => {
  const { delays, release, task, topics, system } = setUpDelay();
  const order = { id: 17 };
  const scheduled = [
    delays.schedule({ key: 'a', data: 'order 17' }, { inMs: 1_000 }),
    delays.schedule({ key: 'b', json: order }, { inMs: 1_000 }),
  ];
  order.id = 18;
  await Promise.all(scheduled);
  await system.time.advance(1_000);
  const tasks = [task(0), task(1)];
  for (const one of tasks) await release(one);
  expect(topics.map(([, { data }]) => Buffer.from(data).toString()).sort()).toEqual([
    'order 17',
    '{"id":17}',
  ]);
});
