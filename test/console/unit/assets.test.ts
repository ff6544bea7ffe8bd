import { expect, test } from 'vitest';
import { assets } from '../../../src/console/assets.ts';

const bytesOf = (name: string) => Buffer.byteLength(assets[name]?.body ?? '');

test('the script is at most 5 kB, and all assets total less than 60 kB', () => {
  expect(bytesOf('script.js')).toBeGreaterThan(0);
  expect(bytesOf('script.js')).toBeLessThanOrEqual(5_120);
  expect(Object.keys(assets).reduce((sum, name) => sum + bytesOf(name), 0)).toBeLessThan(60_000);
});
