import type { Firestore, Transaction } from '@google-cloud/firestore';

/**
 * Wraps a client so that the first `times` reads in transactions fail with this gRPC code. Code 10
 * (ABORTED) means that another transaction has won. Reads of dedup records never fail.
 */
export function losing(db: Firestore, times: number, code = 10): Firestore {
  let left = times;
  const lossy = (transaction: Transaction) => {
    const lost = (asked: unknown) =>
      !String(Object(asked).path).includes('ptk-dedup/') &&
      left-- > 0 &&
      Promise.reject(Object.assign(new Error(`status ${code}`), { code }));
    const unlessLost =
      (read: Method): Method =>
      (...args) =>
        lost(args[0]) || read(...args);
    return withMember(withMember(transaction, 'get', unlessLost), 'getAll', unlessLost);
  };
  return withMember(
    db,
    'runTransaction',
    (run) => (work, options) =>
      run(
        (transaction: Transaction) => (work as (lossy: Transaction) => unknown)(lossy(transaction)),
        options,
      ),
  );
}

type Method = (...args: unknown[]) => unknown;

/**
 * Proxies an object and replaces one method. Methods are bound to the original object, because the
 * client has private fields.
 */
const withMember = <T extends object>(
  target: T,
  changed: string,
  change: (method: Method) => Method,
): T =>
  new Proxy(target, {
    get(_, name) {
      const member: unknown = Reflect.get(target, name, target);
      if (typeof member !== 'function') return member;
      const method: Method = member.bind(target);
      return name === changed ? change(method) : method;
    },
  });
