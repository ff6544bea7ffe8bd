import { expect, test } from 'vitest';
import { sections } from '../../../src/console/sections.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { beyondReads, fill, writeDocuments } from '../../support/data/full-console.ts';
import { connections } from '../../support/setups/connected.ts';
import { shippedIndexes } from '../../support/setups/emulator-console.ts';

const startMs = Date.UTC(2026, 0, 1);
const hourMs = 3_600_000;
const { emulator, connectedAnew } = connections({
  time: manualTime(startMs),
  firestore: { indexes: shippedIndexes },
});
const consoleUrl = (project: string) => `http://${emulator().pubsub.address}/console/@${project}/`;

test('120 delayed messages are on three pages, none twice or left out, while earlier ones are added in between', async () => {
  const ptk = await connectedAnew();
  const publish = (keys: readonly string[], delayMs: number) =>
    ptk.publish(
      'calls',
      keys.map((key) => ({ key, text: 'call back', delayMs })),
    );
  const keys = Array.from({ length: 120 }, (_, index) => `call-${index}`);
  await publish(keys, 2 * hourMs);
  const shown: string[][] = [];
  for (let url: string | undefined = `${consoleUrl(ptk.projectId)}delayed`; url !== undefined;) {
    const page = await fetchPage(url);
    // The key is the third of seven columns.
    shown.push(page.texts('td').filter((_, index) => index % 7 === 2));
    url = page.links.find(({ text }) => text === 'Next page')?.url;
    if (shown.length === 1)
      await publish(
        Array.from({ length: 10 }, (_, index) => `earlier-${index}`),
        hourMs,
      );
  }
  expect(shown.map(({ length }) => length)).toEqual([50, 50, 20]);
  expect(shown.flat().toSorted()).toEqual(keys.toSorted());
});

test('no page reads more than 300 documents when every list exceeds its page size', async () => {
  const { projectId, firestore, publish } = await connectedAnew({ relay: false });
  await publish('calls', { text: 'call back' });
  await fill(firestore, beyondReads, startMs);
  const record = (n: number) => ({ v: 1, state: 'done', key: `${n}` });
  await writeDocuments(
    firestore,
    Array.from({ length: 45 }, (_, n) => [`ptk-dedup/consumer-${n}~1`, record(n)] as const),
  );
  // The first request makes the console connect to the database.
  await fetchPage(consoleUrl(projectId));
  const stream = '?consumer=billing&stream=order-0';
  const queries: Readonly<Record<string, readonly string[]>> = {
    message: ['?key=delayed-7', '?key=k2'],
    stream: [stream],
    'take-over': [stream],
    streams: ['', '?list=blocked', '?waiting=billing'],
    once: ['', '?consumer=billing', '?list=running', '?list=duplicates'],
    delayed: ['', '?topic=orders', '?id=call-7'],
  };
  const pages = sections
    .filter(({ needsEmulator }) => !needsEmulator)
    .flatMap(({ path }) => (queries[path] ?? ['']).map((query) => path + query));
  const read: Record<string, number> = {};
  for (const page of pages) {
    const before = emulator().firestore.documentReads();
    const { status } = await fetchPage(consoleUrl(projectId) + page);
    expect([page, status]).toEqual([page, 200]);
    read[page] = emulator().firestore.documentReads() - before;
  }
  expect(Object.entries(read).filter(([, documents]) => documents > 300)).toEqual([]);
  expect(read.streams).toBeGreaterThan(50);
});
