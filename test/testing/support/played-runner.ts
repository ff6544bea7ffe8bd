import { useEmulator } from '../../../src/testing/use-emulator.ts';

/**
 * Calls `useEmulator` with a fake test runner, so that a test can call `beforeAll`, `afterEach` and
 * `afterAll` itself.
 */
export function playedRunner(options?: Parameters<typeof useEmulator>[1]) {
  const hooks: Record<string, () => Promise<void>> = {};
  const taking = (name: string) => (hook: () => Promise<void>) => {
    hooks[name] = hook;
  };
  const emulator = useEmulator(
    {
      beforeAll: taking('beforeAll'),
      afterEach: taking('afterEach'),
      afterAll: taking('afterAll'),
    },
    options,
  );
  return { emulator, hook: (name: 'beforeAll' | 'afterEach' | 'afterAll') => hooks[name]?.() };
}
