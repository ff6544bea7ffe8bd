import type { Transaction } from '@google-cloud/firestore';
import { afterAll, describe, expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import {
  attemptsOn,
  codeOf,
  embeddedFirestore,
  firestoreTargets,
  withFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';
import { barrier } from '../support/barrier.ts';

/** Time stands still, so a transaction that waited for a lock to time out would hang. */
const emulator = await embeddedFirestore(manualTime(Date.now()));
afterAll(() => emulator.stop());

for (const target of firestoreTargets(emulator)) {
  // These tests spend most of their time in the client's back-off between attempts.
  describe(`Firestore transactions under contention: ${target.name}`, () => {
    statement(
      target,
      70,
      '50 that add to one counter at once lose nothing, and none fails',
      withFirestore(target, async (db) => {
        const counter = db.doc('c/counter');
        // The client's random back-off separates retries only on a fast machine, which `npm run
        // bench -- emulator` checks. So on the embedded emulator, this test makes all first
        // attempts collide and then serializes the retries. Google's emulator uses its own locks.
        const isForced = target.name === 'embedded';
        const allHaveRead = barrier(50);
        const ends: Promise<unknown>[] = [];
        let turn: Promise<unknown> | undefined;
        const incrementOf = (index: number) => {
          let attempts = 0;
          return async (transaction: Transaction) => {
            if (isForced && ++attempts === 2) {
              const before = turn;
              turn = ends[index];
              await before;
            }
            const n = (await transaction.get(counter)).get('n') ?? 0;
            if (isForced) await allHaveRead();
            transaction.set(counter, { n: n + 1 });
          };
        };
        for (let index = 0; index < 50; index++)
          ends.push(codeOf(db.runTransaction(incrementOf(index))));
        // Waits for all transactions before the client closes. A later retry would throw outside
        // the test.
        const codes = await Promise.all(ends);
        expect(new Set(codes)).toEqual(new Set(['OK']));
        expect((await counter.get()).get('n')).toBe(50);
      }),
      {
        differs:
          'lets the commits wait for each other until their locks time out, so that some fail after five attempts',
      },
    );

    test(
      'of 16 that find nothing and create it, one does, and the others end without having created',
      withFirestore(target, async (db) => {
        const claim = (by: number) =>
          db.runTransaction(async (transaction) => {
            const { exists } = await transaction.get(db.doc('c/a'));
            if (exists) return 'taken';
            transaction.create(db.doc('c/a'), { by });
            return by;
          }, attemptsOn(target));
        const ends = await Promise.all(Array.from({ length: 16 }, (_, by) => claim(by)));
        expect(ends.filter((end) => end !== 'taken')).toEqual([
          (await db.doc('c/a').get()).get('by'),
        ]);
      }),
    );
  });
}
