import { describe, expect, test } from 'vitest';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { pause } from '../../../src/shared/core/time.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { gate, manualSystem, settled } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const manual = manualSystem();
const timed = await firestoreDatabases(manual.time);
const unavailable = () => new ToolkitError('STORE_UNAVAILABLE', 'down');

describe.concurrent('sequencer on firestore: faults', () => {
  test.each(['answer-lost', 'fail-before'] as const)(
    'publishes without gaps or repeated sequence numbers despite the commit fault %s',
    async (kind) => {
      const { sequencer, publisher, entries, counter, failCommits } = sequencing(databases, system);
      const { publish, flush } = sequencer();
      const given: number[] = [];
      for (const group of upTo(3)) {
        failCommits(kind, 1);
        const sequenced = await Promise.all(upTo(3).map((n) => publish(draft(`${group}-${n}`))));
        given.push(...sequenced.map(({ sequence }) => sequence));
        expect(sequenced.every(({ messageId }) => messageId)).toBe(true);
        await flush();
      }
      expect(given).toEqual(upTo(9));
      expect(publisher.numbers()).toEqual(upTo(9));
      expect(await counter()).toMatchObject({ next: 10, rev: 3 });
      expect((await entries()).map(({ state }) => state)).toEqual(Array(9).fill('published'));
    },
  );

  test.each([
    ['applied without a response', true],
    ['not applied', false],
  ])(
    'a commit that was %s is looked up, and the message gets one sequence number',
    async (_, isApplied) => {
      const { sequencer, publisher, streams, entries, counter } = sequencing(databases, system);
      const store = streams();
      let faults = 1;
      const lossy: StreamStore = {
        ...store,
        async append(...args) {
          if (faults-- <= 0) return store.append(...args);
          if (isApplied) await store.append(...args);
          throw unavailable();
        },
      };
      const { publish } = sequencer({ streams: lossy });
      expect(await publish(draft('k1'))).toMatchObject({ sequence: 1, messageId: 'm1' });
      expect(await publish(draft('k2'))).toMatchObject({ sequence: 2, messageId: 'm2' });
      expect(publisher.numbers()).toEqual([1, 2]);
      expect(await entries()).toHaveLength(2);
      expect(await counter()).toMatchObject({ next: 3 });
    },
  );

  test('a second process gets the same sequence number for a pending key, and does not publish', async () => {
    const { sequencer, publisher, client, streams, entry } = sequencing(databases, system);
    const hold = gate();
    const slow = {
      publish: (...args: Parameters<typeof publisher.publish>) =>
        hold.opened.then(() => publisher.publish(...args)),
    };
    const numbered = gate();
    const store = streams();
    const noticed: StreamStore = {
      ...store,
      append: (...args) => store.append(...args).finally(numbered.open),
    };
    const first = sequencer({ streams: noticed, publisher: slow }).publish(draft('k'));
    await numbered.opened;
    const again = await sequencer({ streams: streams(client()) }).publish(draft('k'));
    expect(again).toEqual({ key: 'k', epoch: again.epoch, sequence: 1 });
    expect(publisher.published).toEqual([]);
    expect(await entry('k')).toMatchObject({ state: 'pending' });
    hold.open();
    expect(await first).toMatchObject({ sequence: 1, messageId: 'm1' });
  });

  test('a failed publish leaves that entry and later entries pending, with sequence numbers', async () => {
    const { sequencer, publisher, entries } = sequencing(databases, system);
    publisher.refusal = (_, [message]) =>
      message?.orderingKey === 'b' ? new ToolkitError('SERVICE_UNAVAILABLE', 'down') : undefined;
    const { publish, flush } = sequencer();
    const given = await Promise.all(
      ['a', 'b', 'a'].map((orderingKey, index) => publish(draft(`k${index}`, { orderingKey }))),
    );
    expect(given.map(({ sequence, messageId }) => [sequence, messageId])).toEqual([
      [1, 'm1'],
      [2, undefined],
      [3, undefined],
    ]);
    await flush();
    const states = (await entries()).map(({ seq, state, attempts }) => [seq, state, attempts]);
    expect(states.sort()).toEqual([
      [1, 'published', 0],
      [2, 'pending', 0],
      [3, 'pending', 0],
    ]);
  });

  test('publish succeeds even if the entry cannot be marked, and the entry stays pending', async () => {
    const { sequencer, streams, entry } = sequencing(databases, system);
    const { publish, flush } = sequencer({
      streams: { ...streams(), markPublished: () => Promise.reject(unavailable()) },
    });
    expect(await publish(draft('k'))).toMatchObject({ sequence: 1, messageId: 'm1' });
    await flush();
    expect(await entry('k')).toMatchObject({ state: 'pending' });
  });
});

/** These tests run sequentially, because they share a clock. */
describe('sequencer on firestore: time', () => {
  test('a publish without a response is left to the relay after half of handoffMs', async () => {
    const { sequencer, publisher } = sequencing(timed, manual);
    const beganAtMs = manual.clock.monotonicMs();
    const entered = gate();
    const hanging = {
      publish: () => {
        entered.open();
        return new Promise<never>(() => {});
      },
    };
    const { publish } = sequencer({ publisher: hanging, options: { handoffMs: 1_000 } });
    const left = publish(draft('k')).then((sequenced) => ({
      sequenced,
      afterMs: manual.clock.monotonicMs() - beganAtMs,
    }));
    await entered.opened;
    await manual.time.advance(5_000);
    expect(await left).toEqual({
      sequenced: { key: 'k', epoch: expect.any(Number), sequence: 1 },
      afterMs: 500,
    });
    expect(publisher.published).toEqual([]);
  });

  /** An empty stream store whose `append` is the given function. */
  const emptyStreams = (append: StreamStore['append']): StreamStore => ({
    ...sequencing(timed, manual).streams(),
    look: async (_, group) => ({ state: { absentAtMs: 100 }, entries: group.map(() => undefined) }),
    append,
    markPublished: async () => {},
  });

  test('a lasting store outage is STORE_UNAVAILABLE, not contention', async () => {
    const { sequencer } = sequencing(timed, manual);
    const { publish } = sequencer({ streams: emptyStreams(() => Promise.reject(unavailable())) });
    await expect(settled(manual, publish(draft('k')))).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
  });

  test('when the store does not respond for 10 s, all waiting messages of the stream fail', async () => {
    const { sequencer, streams } = sequencing(timed, manual);
    const { publish } = sequencer({ streams: { ...streams(), look: () => new Promise(() => {}) } });
    const beganAtMs = manual.clock.monotonicMs();
    const rejected: number[] = [];
    const ask = (count: number) => {
      for (const n of upTo(count))
        publish(draft(`k${n}`)).catch(() => rejected.push(manual.clock.monotonicMs() - beganAtMs));
    };
    ask(1_500);
    await manual.time.advance(1_000);
    ask(1);
    await manual.time.advance(9_000);
    expect([rejected.length, new Set(rejected)]).toEqual([1_501, new Set([10_000])]);
  });

  test('a slow store numbers 300 streams, because a timeout starts only when its call is sent', async () => {
    const { sequencer } = sequencing(timed, manual);
    const beganAtMs = manual.clock.monotonicMs();
    let calls = 0;
    const streams = emptyStreams(async (_, { counter }) => {
      await pause(
        manual.clock,
        beganAtMs + Math.ceil(++calls / 100) * 6_000 - manual.clock.monotonicMs(),
      );
      return { counter, version: 'v' };
    });
    const { publish } = sequencer({ streams });
    const all = Promise.all(upTo(300).map((n) => publish(draft('k', { stream: `s${n}` }))));
    await manual.time.advance(18_000);
    expect((await all).filter(({ messageId }) => messageId)).toHaveLength(300);
  });

  test('when the store is silent, 300 streams fail after one timeout', async () => {
    const { sequencer, streams } = sequencing(timed, manual);
    const { publish } = sequencer({ streams: { ...streams(), look: () => new Promise(() => {}) } });
    const codes: unknown[] = [];
    for (const n of upTo(300))
      publish(draft('k', { stream: `s${n}` })).catch(({ code }) => codes.push(code));
    await manual.time.advance(10_000);
    expect(codes).toEqual(Array(300).fill('STORE_UNAVAILABLE'));
  });

  test('repeated counter conflicts fail with STREAM_CONTENDED, and the next publish works', async () => {
    const { sequencer } = sequencing(timed, manual);
    let losses = 20;
    const streams = emptyStreams(async (_, { counter }) =>
      losses-- > 0 ? undefined : { counter, version: 'v' },
    );
    const { publish } = sequencer({ streams });
    await expect(settled(manual, publish(draft('k')))).rejects.toMatchObject({
      code: 'STREAM_CONTENDED',
      message: expect.stringContaining('stream s'),
    });
    expect(await settled(manual, publish(draft('k')))).toMatchObject({ sequence: 1 });
  });
});
