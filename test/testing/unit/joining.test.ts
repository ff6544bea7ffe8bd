import { expect, onTestFinished, test, vi } from 'vitest';
import { findTestSuite, type TestSuite, testRegistry } from '../../../src/connect/test-suites.ts';
import { decideJoining } from '../../../src/testing/decide.ts';

function declared(state: TestSuite['state']): TestSuite {
  const suite = { state, connect: vi.fn() };
  testRegistry().suites.add(suite);
  onTestFinished(() => void testRegistry().suites.delete(suite));
  return suite;
}

test('a waiting suite takes only a connection that would reach Google Cloud', async () => {
  declared('waiting');
  expect(await findTestSuite(false)).toBeUndefined();
  expect(await findTestSuite(true)).toMatchObject({ state: 'waiting' });
});

test('a connection belongs to a suite that is declared right after the call', async () => {
  const finding = findTestSuite(false);
  const suite = declared('new');
  expect(await finding).toBe(suite);
});

test('a connection belongs to the suite that started last', async () => {
  const [, inner] = [declared('started'), declared('started'), declared('waiting')];
  expect(await findTestSuite(true)).toBe(inner);
});

test('after PUBSUB_EMULATOR_HOST has changed, a connection is refused', () => {
  const own = { env: { PUBSUB_EMULATOR_HOST: '127.0.0.1:1' } } as never;
  const changed = { PUBSUB_EMULATOR_HOST: '127.0.0.1:2' };
  expect(() => decideJoining({}, own, changed)).toThrow('has changed');
});
