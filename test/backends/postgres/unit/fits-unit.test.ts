import { expect, test } from 'vitest';
import { fitsUnit } from '../../../../src/shared/fifo/run/claim.ts';
import { suitsUnits } from '../../../../src/shared/fifo/run/decide-unit.ts';
import { testMessage } from '../../../../src/testing/doubles.ts';

test.each([
  ['default settings', true, {}],
  ['batches', true, { batches: { waitMs: 1_000 } }],
  ['batches that wait for minutes', false, { batches: { waitMs: 200_000 } }],
  ['commitEvery', false, { commitEvery: 5 }],
  ['one attempt', false, { plan: { streamAttempts: 1 } }],
  ['skipped gaps', false, { gaps: { onMissing: 'skip' } }],
])('streams with %s use units: %s', (_, expected, settings) => {
  const usual = { plan: { streamAttempts: 10 }, commitEvery: 1, gapTimeoutMs: 300_000 };
  expect(suitsUnits({ ...usual, ...settings } as never)).toBe(expected);
});

test.each([
  ['a stream', true, 'a', {}, {}],
  ['a filtered stream', true, 'a', { hasFilter: true }, {}],
  ['a derived stream', true, 'a@billing~0123456789ab', {}, {}],
  ['a filtered, derived stream', false, 'a@billing~0123456789ab', { hasFilter: true }, {}],
  ['a tombstone', false, 'a', {}, { 'ptk-tombstone': 'cancelled' }],
])('the message of %s fits a unit: %s', (_, expected, stream, receives, attributes) => {
  const layer = {
    units: { covers: () => true },
    deliveries: { mayHaveParked: () => false },
    receives,
  };
  const item = { position: { stream }, message: testMessage({ attributes }) };
  expect(fitsUnit(layer as never, item as never)).toBe(expected);
});
