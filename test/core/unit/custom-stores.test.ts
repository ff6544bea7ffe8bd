import { expect, expectTypeOf, test } from 'vitest';
import {
  createFifo,
  createFifoCommands,
  createOutbox,
  createRelay,
  createSequencer,
  type FifoStore,
  type StreamStore,
  startRelay,
  system,
} from '../../../src/entry/index.ts';
import {
  keptDeadLetters,
  silentLog as log,
  memoryFifoStore,
  memoryRecordStore,
} from '../../../src/testing/doubles.ts';
import { sqlStreams } from '../../support/fakes/sql-like-stores.ts';

const store = memoryFifoStore(system.clock);
const fifoParts = { consumer: 'c', system, log, deadLetters: keptDeadLetters() };
const relayParts = {
  system,
  log,
  leases: memoryRecordStore(system.clock),
  publisher: { publish: async () => [] },
};

test.each(Object.keys(store))('a FIFO store without %s is refused by name', (member) => {
  for (const create of [createFifo, createFifoCommands])
    expect(() => create({ ...fifoParts, store: { ...store, [member]: undefined } })).toThrow(
      `without ${member} as store; it needs a FIFO store`,
    );
});

test.each(Object.keys(sqlStreams))('a stream store without %s is refused by name', (member) => {
  const parts = { ...relayParts, streams: { ...sqlStreams, [member]: undefined } };
  for (const create of [createOutbox, createSequencer, createRelay, startRelay])
    expect(() => create(parts as never)).toThrow(
      `without ${member} as streams; it needs a stream store`,
    );
});

test('one error names all the members that a store lacks', () => {
  const { lowestFrom: _, watchParked: __, ...rest } = store;
  expect(() => createFifo({ ...fifoParts, store: rest as FifoStore })).toThrow(
    'without lowestFrom, watchParked as store',
  );
});

test('the members of a store may be methods of its prototype', () => {
  expect(createFifo({ ...fifoParts, store: Object.create(store) })).toBeTypeOf('function');
  expect(createOutbox({ system, streams: Object.create(sqlStreams) })).toHaveProperty('add');
});

test('writes within a transaction return promises', () => {
  expectTypeOf<ReturnType<StreamStore['appendWithin' | 'setWithin']>>().toEqualTypeOf<
    Promise<void>
  >();
});
