import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PrismaPg } from '@prisma/adapter-pg';
import type { Pool } from 'pg';
import type { PrismaTransaction } from '../../../../src/entry/postgres.ts';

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

const modules = join(import.meta.dirname, '../../../../node_modules');

const schema = `
generator client {
  provider            = "prisma-client"
  output              = "./generated"
  moduleFormat        = "esm"
  importFileExtension = "ts"
}
datasource db {
  provider = "postgresql"
}
model Order {
  id String @id
  @@map("orders")
}
`;

/** Generates a Prisma client for a table `orders (id text)` in a temporary folder. */
export async function generatePrismaClient() {
  const cwd = mkdtempSync(join(tmpdir(), 'ptk-prisma-'));
  symlinkSync(modules, join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'schema.prisma'), schema);
  // Without these two the CLI looks for updates and downloads its schema engine, which `generate`
  // does not need.
  const env = { HOME: cwd, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath };
  await promisify(execFile)(
    process.execPath,
    [join(modules, 'prisma/build/index.js'), 'generate', '--no-hints'],
    { cwd, env },
  );
  const generated = await import(join(cwd, 'generated/client.ts'));
  return {
    on: (pool: Pool, schemaName: string): PrismaClient =>
      new generated.PrismaClient({ adapter: new PrismaPg(pool, { schema: schemaName }) }),
    remove: () => rmSync(cwd, { recursive: true }),
  };
}
