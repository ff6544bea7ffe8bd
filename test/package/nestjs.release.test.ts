import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, inject, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../src/entry/emulator.ts';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { isListening } from '../support/clients/open-request.ts';
import { newProjectId } from '../support/data/unique-names.ts';
import { dropSchemas, newPool, testPool } from '../support/databases/postgres-schemas.ts';
import { startNode } from '../support/processes/node-process.ts';
import { freshProject, installMs } from './fresh-project.ts';
import { root } from './installed.ts';

const page = readFileSync(join(root, 'docs/frameworks.md'), 'utf8');
const [installStep = 'false', testStep = 'false'] = page.match(/(?<=```sh\n)[^`]+/g) ?? [];
const { folder, run, remove } = freshProject();
const database = `${newProjectId()}_test`;
const DATABASE_URL = Object.assign(new URL(inject('postgresUrl')), { pathname: database }).href;

/** The parts of a CommonJS project of `nest new` that the recipe uses. */
const project = {
  'package.json': {
    scripts: { test: 'node --experimental-vm-modules ./node_modules/jest/bin/jest.js' },
    jest: { testRegex: '\\.spec\\.ts$', transform: { '\\.ts$': 'ts-jest' } },
    dependencies: {
      '@nestjs/common': '12.9.0',
      '@nestjs/core': '12.9.0',
      '@nestjs/platform-express': '12.9.0',
      '@nestjs/testing': '12.9.0',
      '@types/jest': '^30',
      '@types/node': '^24',
      '@types/supertest': '^7',
      jest: '^30',
      'pubsub-toolkit': `file:${inject('archive')}`,
      supertest: '^7',
      'ts-jest': '^29.4',
      typescript: '^6',
    },
  },
  'tsconfig.json': {
    compilerOptions: {
      module: 'nodenext',
      target: 'es2023',
      types: ['node', 'jest'],
      isolatedModules: true,
      emitDecoratorMetadata: true,
      experimentalDecorators: true,
      rootDir: 'src',
      outDir: 'dist',
      skipLibCheck: true,
      strict: true,
      strictPropertyInitialization: false,
    },
  },
};

const runPrinted = (commands: string) =>
  run(['sh', '-ec', commands], {
    DATABASE_URL,
    METADATA_SERVER_DETECTION: 'none',
    npm_config_audit: 'false',
    npm_config_ignore_scripts: 'true',
  });

beforeAll(async () => {
  await testPool().query(`CREATE DATABASE "${database}"`);
  for (const [name, json] of Object.entries(project))
    writeFileSync(join(folder, name), JSON.stringify(json));
  cpSync(join(root, 'examples/nestjs'), join(folder, 'src'), { recursive: true });
  await runPrinted(installStep);
  // Compiles with this repository's TypeScript, which is several times faster than the version that
  // is installed for ts-jest.
  await run([process.execPath, join(root, 'node_modules/typescript/bin/tsc')]);
}, installMs);
afterAll(async () => {
  await testPool().query(`DROP DATABASE "${database}" WITH (FORCE)`);
  await dropSchemas();
  remove();
}, installMs);

test('the Jest test of the recipe passes', { timeout: installMs }, async () => {
  const printed = await runPrinted(testStep);
  expect(printed).toContain('2 passed, 2 total');
  expect(printed).not.toMatch(/did not exit|useEmulator/);
});

/** Holds a handler until its subscription begins to close, and reports when TypeORM disconnects. */
const observed = `
  const { BillingService: { prototype: billing } } = require('./dist/billing.service');
  const { DataSource: { prototype: source } } = require('typeorm');
  const [{ bill, beforeApplicationShutdown }, { destroy }] = [billing, source];
  const closing = Promise.withResolvers();
  billing.bill = async function (...call) {
    console.log('step: handling');
    await closing.promise;
    await bill.apply(this, call);
    console.log('step: handled');
  };
  billing.beforeApplicationShutdown = function () {
    closing.resolve();
    return beforeApplicationShutdown.call(this);
  };
  source.destroy = function () {
    console.log('step: disconnecting');
    return destroy.call(this);
  };
  require('@nestjs/common').Logger.overrideLogger(['error']);
  require('./dist/main');`;

test.each([
  ['a', '[database, MessagingModule]'],
  ['b', '[MessagingModule, database]'],
])('on SIGTERM, the handler of order %s commits, with the imports %s', async (id, imports) => {
  const file = join(folder, 'dist/app.module.js');
  const code = readFileSync(file, 'utf8').replace(/(?<=imports: )\[.*\]/, imports);
  expect(code).toContain(imports);
  writeFileSync(file, code);
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const port = await freePort();
  const env = {
    ...emulator.env,
    DATABASE_URL,
    METADATA_SERVER_DETECTION: 'none',
    HOST: '127.0.0.1',
    PORT: `${port}`,
  };
  const steps: string[] = [];
  const { child, ended } = startNode({ args: ['--eval', observed], env, cwd: folder }, (line) =>
    line.startsWith('step: ') ? steps.push(line.slice(6)) : console.log(line),
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  await expect.poll(() => isListening(port)).toBe(true);
  const headers = { 'content-type': 'application/json', connection: 'close' };
  const request = { method: 'POST', headers, body: '{ "cents": 500 }' };
  expect((await fetch(`http://127.0.0.1:${port}/orders/${id}`, request)).status).toBe(201);
  await expect.poll(() => steps).toEqual(['handling']);

  child.kill('SIGTERM');
  await ended;
  await expect.poll(() => steps).toEqual(['handling', 'handled', 'disconnecting']);
  const pool = newPool({ connectionString: DATABASE_URL, maxUses: 1 }).on('error', () => {});
  const { rows } = await pool.query('SELECT cents FROM invoices WHERE "orderId" = $1', [id]);
  expect(rows).toEqual([{ cents: 500 }]);
  expect(emulator.pubsub.backlog('projects/local/subscriptions/billing')).toBe(0);
});
