import { afterAll, expect } from 'vitest';
import {
  embeddedFirestore,
  fill,
  firestoreTargets,
  withFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';

const emulator = await embeddedFirestore();
afterAll(() => emulator.stop());

for (const target of firestoreTargets(emulator)) {
  statement(
    target,
    104,
    'explain names the indexes and runs nothing; with analyze it gives the results and what they cost',
    withFirestore(target, async (db) => {
      const c = await fill(db, {
        a: { kind: 1, n: 1 },
        b: { kind: 1, n: 2 },
        c: { kind: 1, n: 3 },
        d: { kind: 2, n: 4 },
      });
      const query = c.where('kind', '==', 1).orderBy('n', 'desc');
      const planned = await query.explain();
      expect(planned.metrics.planSummary.indexesUsed.map(Object.values)).toEqual([
        ['Collection', '(kind ASC, n DESC, __name__ DESC)'],
      ]);
      expect([planned.snapshot, planned.metrics.executionStats]).toEqual([null, null]);

      const run = await query.offset(1).explain({ analyze: true });
      expect(run.snapshot?.docs.map(({ id }) => id)).toEqual(['b', 'a']);
      expect(run.metrics.executionStats).toMatchObject({ resultsReturned: 2, readOperations: 3 });

      const counted = await query.count().explain({ analyze: true });
      expect(counted.snapshot?.data().count).toBe(3);
      expect(counted.metrics.executionStats).toMatchObject({
        resultsReturned: 1,
        readOperations: 1,
      });
    }),
    { differs: 'runs the query and gives no metrics' },
  );
}
