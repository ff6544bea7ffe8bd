import { describe, expect, test } from 'vitest';
import { expectSurvivedFaults } from '../../support/processes/demo-summary.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { runDemo, webhooks } from '../support/run-demo.ts';

const onPostgres = ['--store', 'postgres'];

/** The timeout exceeds the demo's own, so that a stuck demo can report what is missing. */
describe('demo', { timeout: 600_000 }, () => {
  test.each(searchSize<[string[]][]>({ usual: [[onPostgres]], search: [[[]], [onPostgres]] }))(
    '%j: with faults and a kill -9 every webhook has its effect once, in order and on time',
    async (flags) => {
      const { code, demo } = await runDemo(...flags);
      expectSurvivedFaults(demo, webhooks);
      expect(code).toBe(0);
    },
  );
});
