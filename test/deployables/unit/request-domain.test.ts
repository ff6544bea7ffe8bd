import { create } from 'node:domain';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import {
  insideDomain,
  outsideDomain,
  scopeWithRequestDomain,
} from '../../../functions/request-domain.ts';

const active = () => Object(process).domain ?? undefined;
const activeLater = () => nextTurn().then(active);

/** Calls `work` as the Functions Framework calls a function. */
function request<T>(work: () => Promise<T>) {
  const domain = create();
  const handle = outsideDomain(work as () => Promise<never>) as () => Promise<T>;
  const result = new Promise<T>((resolve) =>
    domain.run(() => process.nextTick(() => resolve(handle()))),
  );
  return { domain, result };
}

test('a request runs outside its domain, and only a module sink runs inside', async () => {
  const sink = insideDomain(activeLater);
  const requests = [1, 2].map(() =>
    request(async () => [await activeLater(), await sink(), await activeLater()]),
  );
  for (const { domain, result } of requests)
    expect((await result).map((one) => one && one === domain)).toEqual([
      undefined,
      true,
      undefined,
    ]);
});

test('a stored message gets the domain of the request that runs it', async () => {
  const scope = scopeWithRequestDomain();
  const { domain, result } = request(async () => scope.runInAsyncScope(insideDomain(activeLater)));
  expect(await result).toBe(domain);
});

test('a lazy thenable that a module sink returns runs inside the domain', async () => {
  const sink = insideDomain(() => ({
    // biome-ignore lint/suspicious/noThenProperty: a query builder starts its work in `then`.
    then: (done: (seen: unknown) => void) => done(activeLater()),
  }));
  const { domain, result } = request(async () => [await sink(), await activeLater()]);
  expect((await result).map((one) => one && one === domain)).toEqual([true, undefined]);
});

test('a module sink that throws at once leaves the domain', async () => {
  const sink = insideDomain(() => {
    throw new Error('thrown');
  });
  const { result } = request(async () => {
    expect(sink).toThrow('thrown');
    return active();
  });
  expect(await result).toBeUndefined();
});
