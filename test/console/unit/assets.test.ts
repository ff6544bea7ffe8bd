import { expect, test } from 'vitest';
import { assets } from '../../../src/console/assets.ts';

const bytesOf = (name: string) => Buffer.byteLength(assets[name]?.body ?? '');

test('the script is at most 4 kB, and all assets total less than 60 kB', () => {
  expect(bytesOf('script.js')).toBeGreaterThan(0);
  expect(bytesOf('script.js')).toBeLessThanOrEqual(4_096);
  expect(Object.keys(assets).reduce((sum, name) => sum + bytesOf(name), 0)).toBeLessThan(60_000);
});
