import { describe, expect, test } from 'vitest';
import { readOptions } from '../../../src/shared/core/options.ts';
import { fifoOptions } from '../../../src/shared/fifo/options.ts';

const table = {
  leaseMs: { default: 500, min: 100, max: 1_000, env: 'X_LEASE_MS', about: '' },
  attempts: { default: 0, min: 0, max: 5, env: 'X_ATTEMPTS', about: '' },
};
const invalid = (message: string) => expect.objectContaining({ code: 'INVALID_SETTINGS', message });

describe('readOptions', () => {
  test('takes the default where nothing is given', () => {
    expect(readOptions(table)).toEqual({ leaseMs: 500, attempts: 0 });
  });

  test('takes the environment before the default', () => {
    expect(readOptions(table, {}, { X_LEASE_MS: '600' })).toEqual({ leaseMs: 600, attempts: 0 });
  });

  test('takes an explicit value before the environment, a 0 too', () => {
    const environment = { X_LEASE_MS: '600', X_ATTEMPTS: '3' };
    expect(readOptions(table, { leaseMs: 700, attempts: 0 }, environment)).toEqual({
      leaseMs: 700,
      attempts: 0,
    });
  });

  test.each([100, 1_000])('accepts the boundary value %d', (leaseMs) => {
    expect(readOptions(table, { leaseMs }).leaseMs).toBe(leaseMs);
    expect(readOptions(table, {}, { X_LEASE_MS: String(leaseMs) }).leaseMs).toBe(leaseMs);
  });

  test.each([99, 1_001, 500.5, Number.NaN, Number.POSITIVE_INFINITY])(
    'refuses the explicit value %d',
    (leaseMs) => {
      expect(() => readOptions(table, { leaseMs })).toThrow(
        invalid(`leaseMs is ${leaseMs}; it must be a whole number from 100 to 1000`),
      );
    },
  );

  test.each([
    '99',
    '1001',
    '500.5',
    '',
    '1m',
    '5e2',
    '-500',
    '5 00',
    '500,0',
    '0x1f4',
    'NaN',
    ' ',
    '""',
  ])('refuses %j from the environment', (text) => {
    const message = `X_LEASE_MS is ${JSON.stringify(text)}; it must be a whole number from 100 to 1000`;
    expect(() => readOptions(table, {}, { X_LEASE_MS: text })).toThrow(invalid(message));
  });

  test('a bad explicit value is named even where the environment holds a good one', () => {
    expect(() => readOptions(table, { leaseMs: 99 }, { X_LEASE_MS: '500' })).toThrow(
      /^leaseMs is 99;/,
    );
  });

  test('rejects an unknown option and lists the valid options', () => {
    const misspelt: object = { leaseMS: 500 };
    expect(() => readOptions(table, misspelt)).toThrow(
      invalid('there is no option leaseMS; there are leaseMs, attempts'),
    );
  });

  test('ignores unrelated environment variables', () => {
    expect(readOptions(table, {}, { X_OTHER: 'x' })).toEqual({ leaseMs: 500, attempts: 0 });
  });
});

describe('the time-out of stores', () => {
  const read = (environment: Record<string, string>) =>
    readOptions(fifoOptions, {}, environment).storeTimeoutMs;

  test.each<[number, Record<string, string>]>([
    [10_000, {}],
    [2_000, { STORE_TIMEOUT_MS: '2000' }],
    [3_000, { STORE_TIMEOUT_MS: '2000', FIFO_STORE_TIMEOUT_MS: '3000' }],
    [3_000, { FIFO_STORE_TIMEOUT_MS: '3000' }],
  ])('is %i with %o', (expected, environment) => {
    expect(read(environment)).toBe(expected);
  });

  test('is rejected if invalid, naming the variable that was set', () => {
    expect(() => read({ STORE_TIMEOUT_MS: '1' })).toThrow(
      'STORE_TIMEOUT_MS is "1"; it must be a whole number from 100 to 60000',
    );
  });
});
