import { AsyncLocalStorage } from 'node:async_hooks';
import { invalid } from '../../../core/errors.ts';
import type { OrmLoan } from './binding.ts';
import { type Level, rejectEnding } from './level.ts';

type Target = { readonly loan: OrmLoan; readonly level: Level };

/** The part of Prisma's query engine that the toolkit uses. */
export type PrismaEngine = {
  readonly name: string;
  readonly config: {
    readonly adapter?: { readonly adapterName: string; connect(): Promise<object> };
  };
  request(...args: unknown[]): Promise<unknown>;
  requestBatch(...args: unknown[]): Promise<unknown>;
};

/** It is entered after Prisma has batched its queries, so a batch cannot carry it to another handler. */
const targets = new AsyncLocalStorage<Target>();

/**
 * An engine holds a query compiler and its cache, so all transactions share one copy of the user's
 * engine. That copy has no connection, and can only use lent clients.
 */
const copies = new WeakMap<PrismaEngine, PrismaEngine>();

function currentTarget(): Target {
  const target = targets.getStore();
  if (!target) throw new Error('toPrisma: a statement has lost its transaction, and was not sent');
  return target;
}

/**
 * The transaction that Prisma begins for an operation with several statements. It gets no savepoint,
 * whose rollback would also undo the handler's concurrent writes. Instead, an operation that fails
 * halfway fails the attempt.
 */
function implicitTransaction({ loan, level }: Target) {
  let isRolledBack: (() => boolean) | undefined;
  return {
    options: { usePhantomQuery: true },
    client: {
      async query(...args: unknown[]) {
        const watch = loan.watchRollback();
        const result = Object(await level.query(...args));
        if (result.command !== 'SELECT' && result.rowCount > 0) isRolledBack ??= watch;
        return result;
      },
    },
    async commit() {},
    rollback: async () =>
      loan.beforeCommit(() => {
        if (isRolledBack?.() === false)
          throw new Error(
            'a nested write of Prisma has failed after writing some of its rows: rethrow its error, or run the write in tx.$transaction',
          );
      }),
  };
}

function copyOf(engine: PrismaEngine): PrismaEngine {
  const factory = engine.config?.adapter;
  if (engine.name !== 'ClientEngine' || factory?.adapterName !== '@prisma/adapter-pg')
    throw invalid(
      'toPrisma: the client must use @prisma/adapter-pg, as in new PrismaClient({ adapter: new PrismaPg(pool) }). Prisma 6 also needs engineType = "client" in the generator block',
    );
  const derive = (base: object, members: object) => Object.assign(Object.create(base), members);
  const connect = async () => {
    // This opens no connection. The adapter converts values and errors with the user's options.
    const adapter = await factory.connect();
    if (!Object.hasOwn(adapter, 'client'))
      throw invalid(
        'toPrisma does not support this version of @prisma/adapter-pg: see docs/orms.md',
      );
    return derive(adapter, {
      client: { query: (...args: unknown[]) => currentTarget().level.query(...args) },
      startTransaction: async () => derive(adapter, implicitTransaction(currentTarget())),
      async dispose() {},
    });
  };
  return Reflect.construct(engine.constructor, [
    { ...engine.config, adapter: derive(factory, { connect }) },
  ]);
}

/**
 * An engine that is configured like the user's engine, and sends every statement to `target`.
 * @throws INVALID_SETTINGS
 */
export function engineOn(engine: PrismaEngine, target: Target) {
  const copy = copies.getOrInsertComputed(engine, () => copyOf(engine));
  return {
    request: (...args: unknown[]) => targets.run(target, () => copy.request(...args)),
    requestBatch: (...args: unknown[]) => targets.run(target, () => copy.requestBatch(...args)),
    async start() {},
    stop: rejectEnding,
  };
}
