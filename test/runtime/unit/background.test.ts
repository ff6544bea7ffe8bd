import { describe, expect, test } from 'vitest';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { hash } from '../../../src/shared/core/message.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const numberings = ['outbox', 'compact'] as const;

describe.each(numberings)(
  'an unpublished message of a crashed publisher with numbering %s',
  (numbering) => {
    test.each(['was running', 'starts later'])(
      'is published within 70 s by a process without that option that %s',
      async (when) => {
        const { start, settled, advance, keys } = virtualService();
        if (when === 'was running') start();
        await advance(3_600_000);
        const publisher = start({ numbering });
        publisher.isPubsubDown = true;
        await settled(publisher.ptk.publish('orders', { key: 'a', text: 'a', stream: 's' }));
        publisher.isDead = true;
        if (when === 'starts later') start();
        await advance(70_000);
        expect(keys()).toEqual(['a']);
      },
    );
  },
);

describe('flush', () => {
  test.each(numberings)(
    'finishes during continuous publishing, without duplicates, with numbering %s',
    async (numbering) => {
      const { start, settled, advance, pause, keys } = virtualService();
      const { ptk, firestore } = start({ numbering });
      const load = { isOn: true, count: 0 };
      const callers = [0, 1, 2, 3].map(async (caller) => {
        await pause(caller * 7);
        while (load.isOn)
          await ptk.publish('orders', {
            key: `k${load.count++}`,
            text: 'a',
            stream: `s${caller % 3}`,
          });
      });
      await advance(500);
      await settled(
        firestore.runTransaction((transaction) =>
          ptk.publish('orders', { key: 'own', text: 'a' }, { transaction }),
        ),
      );
      const first = await settled(
        Promise.race([ptk.flush().then(keys), pause(2_000).then(() => ['timeout'])]),
      );
      load.isOn = false;
      expect(first).toContain('own');
      await settled(Promise.all(callers).then(ptk.close));
      expect(keys()).toHaveLength(load.count + 1);
    },
  );

  test('prevents relay duplicates in a compact stream if the process then freezes', async () => {
    const { start, settled, advance, keys } = virtualService();
    const publisher = start({ numbering: 'compact' });
    const request = async () => {
      await publisher.ptk.publish('orders', { key: 'a', text: 'a', stream: 's' });
      await publisher.ptk.flush();
      publisher.isDead = true;
    };
    await settled(request());
    start();
    await advance(120_000);
    expect(keys()).toEqual(['a']);
  });

  test('does not read the entries that another service has waiting', async () => {
    const { start, settled } = virtualService();
    const [own, other] = [start({ relay: false }), start({ relay: false })];
    const waiting = Array.from({ length: 400 }, (_, index) => ({
      key: `k${index}`,
      text: 'a',
      ...(index % 2 && { stream: `s${index}` }),
    }));
    await settled(
      other.firestore.runTransaction((transaction) =>
        other.ptk.publish('mails', waiting, { transaction }),
      ),
    );
    await settled(own.ptk.publish('orders', { key: 'a', text: 'a', stream: 's' }));
    own.reads = 0;
    await settled(own.ptk.flush());
    expect(own.reads).toBe(0);
  });
});

describe('close', () => {
  test('continues beyond 8 s while publishing makes progress', async () => {
    const { start, settled, keys, warnings } = virtualService({ callMs: 100 });
    const { ptk, firestore } = start({ cpu: 'always' });
    const messages = Array.from({ length: 300 }, (_, index) => ({
      key: `k${index}`,
      text: 'a',
      stream: `s${index}`,
    }));
    await settled(
      firestore
        .runTransaction((transaction) => ptk.publish('orders', messages, { transaction }))
        .then(ptk.close),
    );
    expect([keys().length, warnings]).toEqual([messages.length, []]);
  });

  test('gives up with a warning after 8 s without progress', async () => {
    const { start, settled, pause, warnings } = virtualService();
    const publisher = start();
    const { ptk, firestore } = publisher;
    publisher.isPubsubDown = true;
    await settled(ptk.publish('orders', { key: 'a', text: 'a', stream: 's' }));
    const lease = { v: 1, rev: 1, runId: 'another relay', leaseMs: 3_600_000 } as const;
    await settled(
      firestoreStore(firestore, { ...publisher.clock, nowMs: () => 0 }).relayLeases.put(
        hash('s'),
        lease,
        'absent',
        3_600_000,
      ),
    );
    expect(await settled(Promise.race([ptk.close().then(() => 'closed'), pause(9_000)]))).toBe(
      'closed',
    );
    expect(warnings.at(-1)).toContain('unfinished messages');
  });
});
