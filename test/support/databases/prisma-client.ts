import { execFile } from 'node:child_process';
import { copyFileSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PrismaPg } from '@prisma/adapter-pg';
import type { Pool } from 'pg';
import type { PrismaTransaction } from '../../../src/entry/postgres.ts';

type Models = PrismaTransaction & {
  readonly order: { create(order: { data: { id: string } }): Promise<unknown> };
};

/** The part of the generated client that tests use. */
export type PrismaClient = Models & {
  $transaction<T>(
    work: (tx: Models) => Promise<T>,
    options: { readonly maxWait: number; readonly timeout: number },
  ): Promise<T>;
};

const root = join(import.meta.dirname, '../../..');
const modules = join(root, 'node_modules');

/** Generates a Prisma client for the schema of the example in a temporary folder. */
export async function generatePrismaClient() {
  const cwd = mkdtempSync(join(tmpdir(), 'ptk-prisma-'));
  symlinkSync(modules, join(cwd, 'node_modules'));
  copyFileSync(join(root, 'examples/orms/schema.prisma'), join(cwd, 'schema.prisma'));
  // Without `CHECKPOINT_DISABLE` and `PRISMA_SCHEMA_ENGINE_BINARY`, Prisma's CLI looks for updates
  // and downloads its schema engine, which `generate` does not need.
  const env = { HOME: cwd, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath };
  await promisify(execFile)(
    process.execPath,
    [join(modules, 'prisma/build/index.js'), 'generate', '--no-hints'],
    { cwd, env },
  );
  const generated = await import(join(cwd, 'generated/client.ts'));
  return {
    folder: cwd,
    on: (pool: Pool, schemaName: string, options: object = {}): PrismaClient =>
      new generated.PrismaClient({
        adapter: new PrismaPg(pool, { schema: schemaName }),
        ...options,
      }),
    remove: () => rmSync(cwd, { recursive: true }),
  };
}
