import { describe, expect, test } from 'vitest';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { upTo } from '../../support/setups/emulator-sequencing.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { outboxTopics } from '../support/emulator-outbox-topics.ts';

const databases = await firestoreDatabases();
const inRealTime = outboxTopics(databases, patientSystem);
const manual = manualSystem();
const inManualTime = outboxTopics(await firestoreDatabases(manual.time), manual);
const options = { relayLeaseMs: 600_000 };
const slow = () =>
  databases.emulator.faults.add({ kind: 'slow-call', rpc: 'Publisher.Publish', delayMs: 50 });

async function withRows(
  setUp: typeof inRealTime,
  rows: 'of 100 streams' | 'of one stream' | 'without a stream',
) {
  const parts = await setUp();
  const keys = upTo(100).map((n) => `k${n}`);
  const streamOf = (key: string) => (rows === 'of one stream' ? 's' : `s-${key}`);
  if (rows === 'without a stream') {
    const drafts = keys.map((key) => ({ topic: parts.topic, key, data: Buffer.from(key) }));
    await parts.db.runTransaction((tx) => parts.outbox().add(tx, drafts));
  } else {
    const { publish } = parts.sequencer({ topicOrder: 'strict' });
    await Promise.all(keys.map((key) => publish(parts.draft(key, { stream: streamOf(key) }))));
  }
  return { ...parts, keys, receivedKeys: () => parts.received.map(({ key }) => key) };
}

/**
 * Simulates a killed process: from the given call on, the publisher never responds. `killed`
 * resolves when that call is made.
 */
function killedAt(publisher: Publisher, call: number): Publisher & { killed: Promise<void> } {
  const killed = gate();
  let calls = 0;
  return {
    killed: killed.opened,
    publish(...args) {
      if (++calls < call) return publisher.publish(...args);
      killed.open();
      return new Promise(() => {});
    },
  };
}

describe.each(['of 100 streams', 'of one stream', 'without a stream'] as const)(
  'two relays, 100 rows %s',
  (rows) => {
    test('and each publish takes 50 ms: every row is published once', async () => {
      const { relay, client, streams, keys, receivedKeys } = await withRows(inRealTime, rows);
      const rule = slow();
      const relays = [relay({ options }), relay({ options, streams: streams(client()) })];
      const passes = await Promise.all(relays.map((pass) => pass()));
      expect(passes.reduce((sum, pass) => sum + pass.published, 0)).toBe(100);
      rule();
      await expect.poll(() => receivedKeys().toSorted()).toEqual(keys.toSorted());
    });

    test('and one is killed in the middle of its work: its rows go out after the lease, and none is lost', async () => {
      const { relay, publisher, leases, streams, keys, receivedKeys, entries } = await withRows(
        inManualTime,
        rows,
      );
      const dying = killedAt(publisher, rows === 'of 100 streams' ? 5 : 1);
      let isDead = false;
      const never = new Promise<never>(() => {});
      const store = streams();
      void dying.killed.then(() => {
        isDead = true;
      });
      void relay({
        options,
        // The timers of the killed relay never fire.
        system: { ...manual, clock: { ...manual.clock, after: () => () => {} } },
        publisher: dying,
        leases: { get: leases.get, put: (...args) => (isDead ? never : leases.put(...args)) },
        streams: {
          ...store,
          markPublished: (...args) => (isDead ? never : store.markPublished(...args)),
        },
      })();
      await dying.killed;
      const pass = relay({ options });
      const pendingAfter = async (ms: number) => {
        await manual.time.advance(ms);
        await pass();
        return (await entries()).filter(({ state }) => state === 'pending').length;
      };
      expect(await pendingAfter(options.relayLeaseMs - 1)).toBeGreaterThan(0);
      // A request for a stream's lease that was in flight at the kill may be applied later. The
      // stream is then locked for a full lease duration from that moment.
      await expect.poll(() => pendingAfter(options.relayLeaseMs)).toBe(0);
      await expect.poll(() => [...new Set(receivedKeys())].toSorted()).toEqual(keys.toSorted());
    });
  },
);
