import { Firestore } from '@google-cloud/firestore';
import pg from 'pg';
import { afterAll, beforeAll } from 'vitest';

type Interruption = { readonly isBrief: boolean; hasBegun: boolean };
type Send = (...args: unknown[]) => unknown;

/** Lets the tests of a file cut a command off from its database directly after its first write. */
export function useInterruptions() {
  const planned = new Map<string, Interruption>();

  /** @param writeOf the text of a request, if that request writes */
  function intercept(owner: object, method: string, writeOf: (args: unknown[]) => string | false) {
    const send: Send = Reflect.get(owner, method);
    function intercepted(this: unknown, ...args: unknown[]) {
      const text = planned.size > 0 && writeOf(args);
      // A write that only checks the command's write access does not count as its first write.
      const isEffect = text && !text.includes('ptk-check');
      const plan =
        isEffect && [...planned].find(([name]) => new RegExp(`${name}(?!\\d)`).test(text))?.[1];
      if (!plan || (plan.hasBegun && plan.isBrief)) return send.apply(this, args);
      const sent = plan.hasBegun ? undefined : send.apply(this, args);
      plan.hasBegun = true;
      return Promise.resolve(sent).then(() => Promise.reject(new Error('interrupted')));
    }
    beforeAll(() => void Reflect.set(owner, method, intercepted));
    afterAll(() => void Reflect.set(owner, method, send));
  }

  intercept(
    Firestore.prototype,
    'request',
    ([method, request]) => /commit|batchWrite/.test(String(method)) && JSON.stringify(request),
  );
  intercept(pg.Client.prototype, 'query', (args) => {
    const text = JSON.stringify(args);
    return /(insert into|delete from|update \S+\.|create schema)/i.test(text) && text;
  });

  /**
   * The first write reaches the database, but its response is lost, and later writes fail.
   * @param name the project or schema in the command's requests
   * @param isBrief later writes succeed
   */
  return async <T>(name: string, isBrief: boolean, command: () => Promise<T>) => {
    const plan = { isBrief, hasBegun: false };
    planned.set(name, plan);
    const output = await command().finally(() => planned.delete(name));
    return { output, hasWritten: plan.hasBegun };
  };
}
