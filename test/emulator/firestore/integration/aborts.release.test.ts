import { afterAll, describe, expect } from 'vitest';
import {
  codeOf,
  embeddedFirestore,
  withFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';

const emulator = await embeddedFirestore();
const { target, faults } = emulator;
afterAll(() => emulator.stop());

/** Concurrent, because the client backs off for about eight seconds in each test. */
describe.concurrent('Firestore aborts: embedded', () => {
  for (const { aborts, code } of [
    { aborts: 4, code: 'OK' },
    { aborts: 5, code: 'ABORTED' },
  ]) {
    statement(
      target,
      77,
      `a transaction whose commit is ABORTED ${aborts} times ends after five runs with ${code}`,
      withFirestore(target, async (db, projectId) => {
        faults.add({
          kind: 'abort-transaction',
          rpc: 'Firestore.Commit',
          resource: projectId,
          times: aborts,
        });
        let runs = 0;
        const increment = db.runTransaction(async (transaction) => {
          runs += 1;
          const n = (await transaction.get(db.doc('c/a'))).get('n') ?? 0;
          transaction.set(db.doc('c/a'), { n: n + 1 });
        });
        expect(await codeOf(increment)).toBe(code);
        expect(runs).toBe(5);
        expect((await db.doc('c/a').get()).data()).toEqual(code === 'OK' ? { n: 1 } : undefined);
      }),
    );
  }
});
