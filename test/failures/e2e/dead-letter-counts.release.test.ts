/**
 * Tests the console with groups of dead letters or blocked streams that are too large to read in
 * one page load.
 */

import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { DeadLetterRecord } from '../../../src/shared/failures/dead-letters/store.ts';
import { freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { parkedId } from '../../../src/shared/fifo/store.ts';
import { fetchPage, type PlainPage, pageSaying } from '../../support/clients/plain-page.ts';
import type { Planted } from '../../support/data/full-console.ts';
import { deadLetterRecordOf } from '../../support/databases/contracts/dead-letter-store.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { commandOutput } from '../../support/processes/command.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connectedAnew, emulator, environment } = connections();

const times = <T>(length: number, make: (n: number) => T) =>
  Array.from({ length }, (_, n) => make(n));

async function opened(path: string) {
  const ptk = await connectedAnew({ relay: false });
  await ptk.deadLetters.count();
  const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId });
  /**
   * Reloads the page until `isDone`. No load may cost more than 300 reads, or show a count such as
   * `500+` that is below 1,000.
   */
  const refreshed = async (isDone: (page: PlainPage) => boolean): Promise<PlainPage> => {
    for (let views = 0; views < 20; views++) {
      const page = await fetchPage(url + path);
      expect(Number(/data-reads="(\d+)"/.exec(page.markup)?.[1])).toBeLessThanOrEqual(300);
      expect(page.markup).not.toMatch(/>\d{1,3}\+</);
      if (isDone(page)) return page;
    }
    throw new Error('the page is still comparing causes');
  };
  return { ptk, url: url + path, refreshed, ...storeOf(ptk) };
}

const blocked = (n: number, name: string): Planted => [
  `ptk-cursors/crm~s${n}`,
  {
    ...freshCursor(1, 1),
    blocked: {
      seq: 1,
      reason: 'attempts',
      since: new Date(1_000 + n),
      failure: { name, code: '', place: '' },
    },
  },
];

test.each(
  searchSize({ usual: ['streams?list=blocked'], search: ['streams', 'streams?list=blocked'] }),
)('%s counts each cause of 990 blocked streams, also after some have changed', async (path) => {
  const { plant, refreshed } = await opened(path);
  const sizes = async () =>
    (await refreshed(({ markup }) => !markup.includes('Comparing'))).texts('span', 'size');
  await plant(times(990, (n) => blocked(n, n % 10 === 0 ? 'RangeError' : 'TypeError')));
  expect((await refreshed(() => true)).texts('span', 'size')).toEqual(['…', '…']);
  expect(await sizes()).toEqual(['891', '99']);
  // Unblocks one stream and blocks another, so the total stays the same.
  await plant([['ptk-cursors/crm~s0', freshCursor(1, 1)], blocked(990, 'SyntaxError')]);
  expect(await sizes()).toEqual(['891', '98', '1']);
});

test('the CLI and the console select blocked streams beyond the first page of 1,000', async () => {
  const { plant, url } = await opened('streams');
  await plant(times(1_001, (n) => blocked(n, 'TypeError')));
  const lines = await commandOutput(['streams', 'resume', '--all', '--dry-run'], environment());
  expect(lines).toContain('Would resume 1001 streams.');
  const list = await fetchPage(url);
  const question = await list.submit(list.formOf('Resume all'));
  expect(question.texts('h1')).toEqual(['Resume 1,001 streams?']);
});

const failedWith = (code: string): Partial<DeadLetterRecord> => ({
  failure: { name: 'Error', code: '', place: '', causes: [code] },
});

async function addLetters(ptk: Toolkit, from: number, causes: readonly string[]): Promise<void> {
  const { deadLetters } = storeOf(ptk).store;
  const left = causes.map((cause, n) => [from + n, cause] as const);
  while (left.length > 0)
    await Promise.all(
      left.splice(0, 50).map(([n, cause]) => {
        const record = deadLetterRecordOf({ ...failedWith(cause), key: `k${n}`, deadAtMs: n + 1 });
        return deadLetters.put(String(n).padStart(32, '0'), record, 'absent', 3_600_000);
      }),
    );
}

test('dead letters that share an error class are split by cause, and a discard deletes only those that it listed', async () => {
  const { ptk, url, refreshed } = await opened('dead-letters');
  const split = () => refreshed(({ markup }) => !markup.includes('may differ'));
  await addLetters(
    ptk,
    0,
    times(500, (n) => (n % 100 === 0 ? '23505' : 'ECONNREFUSED')),
  );
  expect((await split()).texts('a', 'size')).toEqual(['495', '5']);
  await ptk.deadLetters.discard({ key: 'k1' });
  await addLetters(ptk, 500, ['23505']);
  const page = await split();
  expect(page.texts('a', 'size')).toEqual(['494', '6']);

  const ofSmaller = page.forms.findLast(({ label }) => label === 'Discard all');
  const question = await page.submit(ofSmaller?.fields ?? {});
  expect(question.texts('h1')).toEqual(['Discard 6 dead letters?']);
  // Adds two dead letters after the confirmation page was shown; neither may be discarded. One of
  // them sorts before those that the page counted.
  await addLetters(ptk, 501, ['23505']);
  await addLetters(ptk, -1, ['23505']);
  const before = await ptk.deadLetters.count();
  const fields = question.formOf('Confirm: Discard all');
  await question.submit(fields);
  await pageSaying(`${url}?${new URLSearchParams({ ...fields, run: 'discard' })}`, 'Finished');
  expect(before - (await ptk.deadLetters.count())).toBe(6);
});

test('status counts the streams that wait for a missing message', async () => {
  const { ptk, plant } = await opened('');
  await (
    await ptk.subscribe('crm', () => {}, { topic: 'orders', fifo: { gapTimeoutMs: 0 } })
  ).close();
  const [consumer, epoch, longAgo] = ['crm', 1, new Date(Date.now() - 86_400_000)];
  await plant(
    times(130, (n): Planted[] => {
      const place = { consumer, stream: `s${n}`, epoch, seq: 3 };
      return [
        [`ptk-streams/s${n}`, { v: 1, next: 4, epoch, rev: 1, topic: 'orders' }],
        [`ptk-cursors/crm~s${n}`, { ...freshCursor(epoch, 1), last: 1, started: 1 }],
        [
          `ptk-parked/${parkedId(place)}`,
          { v: 1, ...place, reason: 'early', parkedAt: longAgo, dueAt: new Date() },
        ],
      ];
    }).flat(),
  );
  const lines = await commandOutput(['status'], environment());
  expect(lines.join('\n')).toContain('130 streams wait for a message');
});
