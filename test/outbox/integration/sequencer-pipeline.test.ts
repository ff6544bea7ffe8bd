import { describe, expect, test, vi } from 'vitest';
import type { OutgoingMessage } from '../../../src/shared/core/message.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { type Gate, gate, manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';
import { hangMs } from '../../support/time/until.ts';

const databases = await firestoreDatabases();
const manual = manualSystem();
const timed = await firestoreDatabases(manual.time);

/** `vi.waitFor` with a long timeout, because a busy machine can exceed the default of 1 s. */
const soon = <T>(check: () => T | Promise<T>): Promise<T> => vi.waitFor(check, { timeout: hangMs });

/** A publisher whose requests wait until the test opens their gates in `held`, oldest first. */
function gatedPublisher(publisher: ReturnType<typeof sequencing>['publisher']) {
  const held: Gate[] = [];
  return {
    held,
    async publish(topic: string, messages: readonly OutgoingMessage[]) {
      const turn = gate();
      held.push(turn);
      await turn.opened;
      return publisher.publish(topic, messages);
    },
  };
}

describe('a sequencer whose topic is slow', () => {
  test('numbers the next group while waiting, and publishes the groups in order', async () => {
    const { sequencer, publisher, counter } = sequencing(databases, system);
    const slow = gatedPublisher(publisher);
    const { publish, flush } = sequencer({ publisher: slow });
    const first = publish(draft('k1'));
    await soon(() => expect(slow.held).toHaveLength(1));
    const second = Promise.all([publish(draft('k2')), publish(draft('k3'))]);
    await soon(async () => expect(await counter()).toMatchObject({ next: 4 }));
    expect([slow.held.length, publisher.numbers()]).toEqual([1, []]);
    slow.held[0]?.open();
    expect(await first).toMatchObject({ sequence: 1, messageId: 'm1' });
    await soon(() => expect(slow.held).toHaveLength(2));
    slow.held[1]?.open();
    expect((await second).map(({ sequence, messageId }) => [sequence, messageId])).toEqual([
      [2, 'm2'],
      [3, 'm3'],
    ]);
    await flush();
    expect(publisher.numbers()).toEqual([1, 2, 3]);
  });

  test('numbers at most four groups ahead, and merges later messages into one group', async () => {
    const { sequencer, publisher, counter } = sequencing(databases, system);
    const slow = gatedPublisher(publisher);
    const { publish, flush } = sequencer({ publisher: slow });
    const publishing: Promise<unknown>[] = [];
    for (const n of upTo(8)) {
      publishing.push(publish(draft(`k${n}`)));
      await soon(async () => expect(await counter()).toMatchObject({ next: Math.min(n, 5) + 1 }));
    }
    for (const n of upTo(6)) {
      await soon(() => expect(slow.held).toHaveLength(n));
      slow.held[n - 1]?.open();
    }
    await Promise.all(publishing);
    await flush();
    expect(publisher.numbers()).toEqual(upTo(8));
    expect(await counter()).toMatchObject({ next: 9, rev: 6 });
  });

  test('leaves a group to the relay without trying once half of handoffMs has passed', async () => {
    const { sequencer, publisher, counter, entries } = sequencing(timed, manual);
    const slow = gatedPublisher(publisher);
    const { publish } = sequencer({ publisher: slow, options: { handoffMs: 1_000 } });
    const first = publish(draft('k1'));
    await soon(() => expect(slow.held).toHaveLength(1));
    const second = publish(draft('k2'));
    await soon(async () => expect(await counter()).toMatchObject({ next: 3 }));
    await manual.time.advance(500);
    for (const left of [await first, await second]) expect(left).not.toHaveProperty('messageId');
    expect(slow.held).toHaveLength(1);
    expect((await entries()).map(({ state }) => state)).toEqual(['pending', 'pending']);
  });
});
