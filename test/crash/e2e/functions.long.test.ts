import { createServer, type Server } from 'node:http';
import { PubSub } from '@google-cloud/pubsub';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { cursorKeyOf, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { createRuntimeSequencer } from '../../../src/shared/outbox/sequencer.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { type Deployed, startFunction } from '../../support/processes/deployables.ts';
import { type Backend, longAckDeadline, startBackend } from '../../support/servers/backend.ts';
import { gate } from '../../support/time/manual-system.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

let emulator: Backend;
let pubsub: PubSub;
let db: ReturnType<typeof firestoreClient>;
let fifo: Deployed;
let sink: Server;
let seen: string[] = [];
let onSeen: (body: string) => Promise<void> = async () => {};

beforeEach(async () => {
  const projectId = newProjectId();
  seen = [];
  onSeen = async () => {};
  sink = createServer(async (request, response) => {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk);
    const body = Buffer.from(
      JSON.parse(Buffer.concat(chunks).toString()).message.data,
      'base64',
    ).toString();
    seen.push(body);
    await onSeen(body);
    response.writeHead(204).end();
  });
  await new Promise<void>((resolve) => sink.listen(0, '127.0.0.1', resolve));
  const address = sink.address();
  emulator = await startBackend();
  fifo = await startFunction('fifo', {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    CONSUMER: 'c',
    SINK: `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`,
    FIFO_LEASE_MS: String(emulator.leaseMs),
    FIFO_SWEEP_AFTER_MS: '1000',
    DEDUP_LEASE_MS: String(emulator.leaseMs),
    OUTBOX_RELAY_LEASE_MS: String(emulator.leaseMs),
  });
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
  db = firestoreClient(emulator.firestore.address, projectId);
  await pubsub.createTopic('orders');
  const retryPolicy = {
    minimumBackoff: { nanos: 100_000_000 },
    maximumBackoff: { nanos: 300_000_000 },
  };
  await pubsub.topic('orders').createSubscription('orders', {
    pushConfig: { pushEndpoint: fifo.url },
    retryPolicy,
    ...longAckDeadline,
  });
});

afterEach(async () => {
  await Promise.all([fifo.kill(), pubsub.close(), db.terminate()]);
  sink.closeAllConnections();
  sink.close();
  await emulator.close();
});

const sequencer = (more = {}) =>
  createRuntimeSequencer({
    streams: firestoreStreamStore(db, system.clock),
    publisher: pubsubPublisher(pubsub),
    system,
    log: silentLog,
    ...more,
  });

async function publishAll(
  stream: string,
  names: readonly string[],
  by = sequencer(),
): Promise<void> {
  await Promise.all(
    names.map((name) =>
      by.publish({ stream, topic: 'orders', key: `${stream}/${name}`, data: Buffer.from(name) }),
    ),
  );
  await by.flush();
}

/**
 * Triggers the search for stuck messages (the sweep), as the scheduler does every minute. Only a
 * sweep recovers a message if one copy was acked while the process that held the other copy died.
 */
const swept = async () => {
  await fetch(`${fifo.url}/sweep`, { method: 'POST' });
  return seen;
};

describe('functions/fifo and kill -9', () => {
  test('a process killed in its handler holds its stream for one lease; then the number runs again, and the others after it', async () => {
    const entered = gate();
    onSeen = async (body) => {
      if (body !== 'a' || seen.length > 1) return;
      entered.open();
      await new Promise(() => {});
    };
    await publishAll('killed', ['a', 'b', 'c']);
    await entered.opened;
    await fifo.kill();
    expect((await db.doc('ptk-cursors/c~killed').get()).get('runId')).not.toBe('');
    emulator.expireLeases();
    await fifo.restart();
    await expect.poll(swept).toEqual(['a', 'a', 'b', 'c']);
  });

  test('what a dead publisher numbered and never sent is sent by the relay, in order', async () => {
    // Simulates a publisher that dies after the commit, before it publishes.
    const dying = sequencer({
      publisher: { publish: () => Promise.reject(new Error('killed')) },
      options: { handoffMs: 1_000 },
    });
    await publishAll('left', ['x', 'y', 'z'], dying);
    let published = 0;
    const relay = async (): Promise<number> => {
      const response = await fetch(`${fifo.url}/relay`, { method: 'POST' });
      published += ((await response.json()) as { published: number }).published;
      return published;
    };
    await expect.poll(relay).toBe(3);
    await expect.poll(swept).toEqual(['x', 'y', 'z']);
    const entries = await db.collection('ptk-outbox').where('stream', '==', 'left').get();
    expect(entries.docs.map((entry) => entry.get('state'))).toEqual([
      'published',
      'published',
      'published',
    ]);
  });

  test('what was parked, and forgotten by a process that died before it looked, is run by the sweep', async () => {
    const store = firestoreFifoStore(db, system.clock);
    const cursor = { ...freshCursor(5, 1), rev: 2, last: 1, started: 1, leaseMs: 1_000 };
    await store.put(cursorKeyOf('c', 'forgotten'), cursor, 'absent', 'forever');
    const attributes = {
      'ptk-stream': 'forgotten',
      'ptk-seq': '2',
      'ptk-epoch': '5',
      'ptk-key': 'forgotten/b',
    };
    const message = testMessage({ messageId: '2', data: Buffer.from('b'), attributes });
    const nowMs = system.clock.nowMs();
    // Stores the waiting message directly, because a delivery would also run the stored messages.
    await store.park({
      consumer: 'c',
      stream: 'forgotten',
      epoch: 5,
      seq: 2,
      v: 1,
      reason: 'early',
      parkedAtMs: nowMs,
      dueAtMs: nowMs,
      message,
    });
    const swept = await fetch(`${fifo.url}/sweep`, { method: 'POST' });
    expect(await swept.json()).toEqual({ run: 1, removed: 0, gaps: 0, blocked: 0 });
    const parked = db.collection('ptk-parked').where('stream', '==', 'forgotten');
    expect([seen, (await parked.get()).size]).toEqual([['b'], 0]);
  });
});
