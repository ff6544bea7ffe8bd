import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { inject, onTestFinished } from 'vitest';

/** Creates a new database instead of a new schema, because the examples use the default schema. */
export async function newDatabase(sql: string) {
  const url = new URL(inject('postgresUrl'));
  const server = new pg.Pool({ connectionString: url.href });
  url.pathname = `example_${randomUUID().slice(0, 8)}`;
  await server.query(`create database ${url.pathname.slice(1)}`);
  await server.end();
  const pool = new pg.Pool({ connectionString: url.href });
  onTestFinished(() => pool.end());
  await pool.query(sql);
  const column = async (query: string) =>
    (await pool.query({ text: query, rowMode: 'array' })).rows.flat().sort();
  return { pool, column, variables: { DATABASE_URL: url.href } };
}
