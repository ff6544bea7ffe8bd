import { expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { retry } from '../../../src/entry/index.ts';
import { type EraseParts, eraseMessages } from '../../../src/operator/erase/erase.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { connections } from '../../support/setups/connected.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { placesWith } from '../support/raw-database.ts';

const time = manualTime();
const { connectedAnew } = connections({ time });
const [secret, day] = ['SECRET-MARKER-1', 86_400_000];

/**
 * Wraps the stores to simulate a process that dies right after its first write to a message's
 * records: every later call throws.
 */
function dying<Ports extends object>(ports: Ports, state = { isDead: false }): Ports {
  return new Proxy({} as Ports, {
    get(_, name) {
      const member: unknown = Reflect.get(ports, name);
      // Writes to this store do not count, because each erase repeats them and so would never get
      // further.
      if (name === 'relayLeases') return member;
      if (typeof member !== 'function')
        return Object(member) === member ? dying(Object(member), state) : member;
      return (...args: unknown[]) => {
        if (state.isDead) throw new Error('died');
        state.isDead = ['put', 'replace', 'remove'].includes(String(name));
        return Reflect.apply(member, ports, args);
      };
    },
  });
}

test('an erase that dies after each write ends without the data, and with nothing stuck', async () => {
  const ptk = await connectedAnew({ errorDetails: true });
  const handled: string[] = [];
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'queue', { enableMessageOrdering: true });
  await ptk.subscribe('queue', ({ key }) =>
    key === 'gone' ? retry({ delayMs: day }) : void handled.push(`queue ${key}`),
  );
  await ptk.subscribe(
    'stream',
    ({ key }) =>
      key === 'gone' ? Promise.reject(new Error(secret)) : void handled.push(`stream ${key}`),
    { retry: { attempts: 1 } },
  );
  for (const [key, text] of [
    ['gone', secret],
    ['kept', ''],
  ] as const) {
    await ptk.publish('orders', { key, text, orderingKey: 'k' });
    await ptk.publish('stream', { key, text, attributes: { text }, stream: 's' });
  }
  await ptk.publish('orders', { key: 'gone', text: secret, delayMs: day });
  await ptk.settled();
  expect(await placesWith(ptk, secret)).toEqual([
    'cursors',
    'dedup',
    'delays',
    'outbox',
    'parked',
    'retries',
  ]);

  const { store } = storeOf(ptk, time);
  const erase = (ports: EraseParts['store']) =>
    eraseMessages(
      {
        store: ports,
        system: { ...patientSystem, clock: { ...patientSystem.clock, nowMs: time.nowMs } },
        log: silentLog,
        publisher: { publish: async () => [] },
        filtersOf: async () => [],
      },
      { key: 'gone' },
      { isPreview: false },
    );
  // Each erase repeats the write of a stream's timer, and would die there. So the last erase must
  // run on the real store.
  for (let deaths = 0; deaths < 12; deaths++) await erase(dying(store)).catch(() => {});
  expect(await placesWith(ptk, secret)).toEqual([]);
  await erase(store);
  await time.advance(1_000);
  await ptk.settled();
  expect(handled.toSorted()).toEqual(['queue kept', 'stream kept']);
});
