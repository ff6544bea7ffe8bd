import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { manualTime } from '../../src/emulator/core/time.ts';
import { connections, recorder } from '../support/connected.ts';
import { onPostgres } from '../support/database-under-test.ts';
import { tasksClient } from '../support/emulator-tasks.ts';
import { schemaOf, testPool } from '../support/postgres-schemas.ts';
import { consolePages } from './console-page.ts';

const hourMs = 3_600_000;
const { emulator, backlog, connectedAnew } = connections({ time: manualTime(Date.UTC(2026, 0, 1)) });
afterEach(() => emulator().reset());
// A line for each action.
beforeAll(() => void vi.spyOn(process.stderr, 'write').mockImplementation(() => true));
afterAll(() => void vi.restoreAllMocks());

/** A message that is due in two hours, and the page about it. */
async function delayedCall() {
  const ptk = await connectedAnew();
  const { got, handle, until } = recorder();
  await ptk.subscribe('reminders', handle, { topic: 'calls' });
  await ptk.publish('calls', { key: 'call-17', text: 'call back', delayMs: 2 * hourMs });
  const id = await firstOf(ptk.delays.list());
  const pages = consolePages(`http://${emulator().tasks.address}/console/`);
  return { ptk, got, until, pages, id, page: `delayed?id=${encodeURIComponent(id)}` };
}

async function firstOf(list: AsyncIterable<{ readonly id: string }>): Promise<string> {
  for await (const { id } of list) return id;
  throw new Error('nothing is delayed');
}

const advance = (ms: number) => emulator().time.advance(ms);

describe('a delayed message, from its page', () => {
  test('is listed with its due time, and comes now', async () => {
    const { got, until, pages } = await delayedCall();
    expect(await pages.text('delayed')).toMatch(/in 2 h\n.*\ncall-17\ncalls\n/);
    const old = await pages.markup('delayed');
    expect(await pages.press('delayed', 'Due now')).toMatchObject({ kind: 'done' });
    expect(await pages.again()).toMatchObject({ kind: 'nothing', text: expect.stringContaining('is due at') });
    await advance(0);
    await until(1);
    await expect.poll(() => backlog('reminders')).toBe(0);
    expect(await pages.pressOn(old, 'delayed', 'Due now')).toMatchObject({
      kind: 'nothing',
      text: expect.stringMatching(/^It was published as \d+\.$/),
    });
    await advance(3 * hourMs);
    expect([backlog('reminders'), got]).toEqual([0, ['call back']]);
    expect(await pages.text('delayed')).toContain('No message waits for its time.');
  });

  test('comes at another time', async () => {
    const { got, until, pages, page } = await delayedCall();
    expect(await pages.press(page, 'Reschedule', { at: 'tomorrow' })).toMatchObject({
      kind: 'refused',
      text: expect.stringContaining('tomorrow'),
    });
    expect(await pages.press(page, 'Reschedule', { at: '30d' })).toMatchObject({
      kind: 'done',
      text: expect.stringContaining('2026-01-31'),
    });
    await advance(30 * 24 * hourMs - 1);
    // The backlog too: a message that was released may not have reached the handler yet.
    expect([backlog('reminders'), got]).toEqual([0, []]);
    await advance(1);
    await until(1);
  });

  test('gets a task again, where its own was purged', async () => {
    const { ptk, until, pages, page } = await delayedCall();
    const client = tasksClient(emulator().tasks.address);
    if (onPostgres) await testPool().query(`delete from ${schemaOf(ptk.projectId)}.retries`);
    else await client.purgeQueue({ name: emulator().tasks.queues()[0]?.name ?? '' });
    await client.close();
    expect(emulator().tasks.pending()).toEqual([]);
    expect(await pages.press(page, 'Give it a new task')).toMatchObject({ kind: 'done' });
    await advance(2 * hourMs);
    await until(1);
  });

  test('is cancelled after a question, and once', async () => {
    const { got, pages, page } = await delayedCall();
    expect(await pages.press(page, 'Cancel')).toMatchObject({ kind: 'done' });
    expect(await pages.again()).toMatchObject({ kind: 'nothing', text: 'It is cancelled.' });
    await advance(3 * hourMs);
    // The backlog too: a message that was released may not have reached the handler yet.
    expect([backlog('reminders'), got]).toEqual([0, []]);
  });

  test('is left as it is by a page that shows what it was', async () => {
    const { ptk, pages, id, page } = await delayedCall();
    const old = await pages.markup(page);
    await ptk.delays.reschedule(id, { delayMs: hourMs });
    expect(await pages.pressOn(old, page, 'Cancel')).toMatchObject({
      kind: 'refused',
      text: expect.stringContaining('it was changed since'),
    });
    expect(await ptk.delays.get(id)).toMatchObject({ state: 'pending' });
  });
});

test('pages of delayed messages hold each once, though earlier ones are added between them', async () => {
  const ptk = await connectedAnew();
  const delay = (first: number, count: number, delayMs: number) =>
    ptk.publish(
      'calls',
      Array.from({ length: count }, (_, index) => ({ key: `call-${first + index}`, text: 'call back', delayMs: delayMs + index * 1_000 })),
    );
  await delay(1_000, 120, hourMs);
  const pages = consolePages(`http://${emulator().tasks.address}/console/`);
  const sizes: number[] = [];
  const shown: string[] = [];
  for (let path = 'delayed'; path !== ''; ) {
    const markup = await pages.markup(path);
    const keys = [...markup.matchAll(/message\?key=(call-\d+)/g)].map(([, key = '']) => key);
    sizes.push(keys.length);
    shown.push(...keys);
    if (sizes.length === 1) await delay(2_000, 10, hourMs / 2);
    path = /href="(delayed\?after=[^"]*)"/.exec(markup)?.[1]?.replaceAll('&amp;', '&') ?? '';
  }
  expect(sizes).toEqual([50, 50, 20]);
  expect(shown).toEqual(Array.from({ length: 120 }, (_, index) => `call-${1_000 + index}`));
});
