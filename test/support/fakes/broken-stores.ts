import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { ContractHooks, OpenStore } from '../../../src/testing/contracts/contract.ts';

type Contract<S> = (hooks: ContractHooks, open: OpenStore<S>, openDown?: OpenStore<S>) => void;
/** A store defect, the title of the test that must detect it, and the overrides that cause it. */
export type Broken<S> = readonly [fault: string, title: string, breakIt: (store: S) => Partial<S>];

/**
 * Checks that a contract's tests fail for stores that violate its guarantees. The integration tests
 * run the contract against working stores.
 */
export function findsBrokenStores<S extends object>(
  contract: Contract<S>,
  open: () => S,
  broken: readonly Broken<S>[],
): void {
  describe(contract.name, () => {
    const unavailable = () => throwing(open(), new ToolkitError('STORE_UNAVAILABLE', 'down'));
    const titles = [...testsOf(contract, open).keys()];
    const titlesOfDown = [...testsOf(contract, open, unavailable).keys()].filter(
      (title) => !titles.includes(title),
    );

    test.each(titlesOfDown)('accepts a store that throws STORE_UNAVAILABLE: %s', async (title) => {
      await testsOf(contract, open, unavailable).get(title)?.();
    });

    test.each(broken)('finds that %s', async (_, title, breakIt) => {
      const tests = testsOf(contract, () => {
        const store = open();
        return { ...store, ...breakIt(store) };
      });
      await expect(tests.get(title)?.()).rejects.toThrow();
    });

    test.each(titlesOfDown)(
      "rejects a store that throws the client's raw error: %s",
      async (title) => {
        const tests = testsOf(contract, open, () =>
          throwing(open(), Object.assign(new Error('down'), { code: 'ECONNREFUSED' })),
        );
        await expect(tests.get(title)?.()).rejects.toThrow();
      },
    );

    test('has no test that cannot fail', () => {
      expect(new Set(broken.map(([, title]) => title))).toEqual(new Set(titles));
    });
  });
}

function testsOf<S>(
  ...[contract, ...stores]: [Contract<S>, OpenStore<S>, OpenStore<S>?]
): ReadonlyMap<string, () => Promise<void>> {
  const tests = new Map<string, () => Promise<void>>();
  contract({ test: (title, run) => tests.set(title, run) }, ...stores);
  return tests;
}

/** Returns a copy of the store in which every call fails with `error`. */
function throwing<S extends object>(store: S, error: Error): S {
  const fail = async () => {
    throw error;
  };
  const failing = Object.fromEntries(
    Object.entries(store).map(([name, member]) => [
      name,
      typeof member === 'function' ? fail : throwing(member, error),
    ]),
  );
  const due = () => ({ [Symbol.asyncIterator]: () => ({ next: fail }) });
  return { ...failing, beside: () => failing, due } as unknown as S;
}
