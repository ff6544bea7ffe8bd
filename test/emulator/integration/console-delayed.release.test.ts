import { CloudTasksClient } from '@google-cloud/tasks';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { splitBetweenDatabases } from '../../support/databases/split-variants.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { tasksClient } from '../../support/setups/emulator-tasks.ts';
import { consolePages } from '../support/console-page.ts';

const hourMs = 3_600_000;
const { emulator, backlog, connected, connectedAnew, withQueue } = connections({
  time: manualTime(Date.UTC(2026, 0, 1)),
});
afterEach(() => emulator().reset());
// Silences the log line that the console writes for each action.
beforeAll(() => void vi.spyOn(process.stderr, 'write').mockImplementation(() => true));
afterAll(() => void vi.restoreAllMocks());

/** Publishes a message that is due in two hours, and returns the path of its console page. */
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
  test('is listed with its due time, and "Due now" publishes after a confirmation', async () => {
    const { ptk, id, got, until, pages } = await delayedCall();
    expect(await pages.text('delayed')).toMatch(/in 2 h\ncall-17\n.*\ncalls\n/);
    const old = await pages.markup('delayed');
    const asked = await pages.press('delayed', 'Due now');
    expect(asked).toMatchObject({
      kind: 'question',
      text: expect.stringMatching(/Key\ncall-17\n.*Due\n[\d: -]+ UTC\n\(\nin 2 h/s),
    });
    expect(await ptk.delays.get(id)).toMatchObject({ generation: 1 });
    expect(await pages.pressOn(asked.markup, 'delayed', 'Confirm: Due now')).toMatchObject({
      kind: 'done',
    });
    expect(await pages.again()).toMatchObject({
      kind: 'nothing',
      text: expect.stringContaining('is due at'),
    });
    await advance(0);
    await until(1);
    await expect.poll(() => backlog('reminders')).toBe(0);
    expect(await pages.pressOn(old, 'delayed', 'Due now')).toMatchObject({
      kind: 'nothing',
      text: expect.stringMatching(/^The message was published with id \d+\.$/),
    });
    await advance(3 * hourMs);
    expect([backlog('reminders'), got]).toEqual([0, ['call back']]);
    expect(await pages.text('delayed')).toContain('No delayed messages.');
  });

  test('has one notice of an unreadable queue, as does the list', async () => {
    const ptk = await withQueue.connectedAnew();
    for (const id of ['a', 'b']) await ptk.publish('calls', { id, text: id, delayMs: hourMs });
    // The emulator's injected faults are transient, and the client would retry them.
    const denied = Object.assign(new Error('denied'), { code: 7 });
    const getQueue = vi.spyOn(CloudTasksClient.prototype, 'getQueue').mockRejectedValue(denied);
    onTestFinished(() => getQueue.mockRestore());
    const pages = consolePages(`http://${emulator().tasks.address}/console/`);
    for (const page of ['delayed?id=a', 'delayed'])
      expect((await pages.text(page)).match(/Not checked: queue /g), page).toHaveLength(1);
  });

  test('can be rescheduled', async () => {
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
    // Also checks the backlog, because a released message may not have reached the handler yet.
    expect([backlog('reminders'), got]).toEqual([0, []]);
    await advance(1);
    await until(1);
  });

  test('gets a new task after a purge, and needs none on Postgres, where it has no queue', async () => {
    const { until, pages, page } = await delayedCall();
    const client = tasksClient(emulator().tasks.address);
    if (!onPostgres) await client.purgeQueue({ name: emulator().tasks.queues()[0]?.name ?? '' });
    await client.close();
    expect(emulator().tasks.pending()).toEqual([]);
    // Until the clock advances, the message's task may still be in flight.
    await advance(60_000);
    if (onPostgres) expect(await pages.text(page)).not.toContain('Recreate task');
    else expect(await pages.press(page, 'Recreate task')).toMatchObject({ kind: 'done' });
    await advance(2 * hourMs);
    await until(1);
  });

  test('is on the overview with the error while its release fails', async () => {
    const setup = await connectedAnew();
    await setup.publish('calls', {
      key: 'other',
      delayMs: hourMs,
      text: 'creates the topic and the queue',
    });
    await setup.close();
    // Without `create: false`, publishing the due message would create its topic again.
    const ptk = await connected({ projectId: setup.projectId, create: false });
    await ptk.publish('calls', {
      key: 'call-17',
      id: 'call-17',
      delayMs: 1_000,
      text: 'call back',
    });
    await ptk.pubsub.topic('calls').delete();
    await ptk.pubsub.createTopic('other');
    const pages = consolePages(`http://${emulator().tasks.address}/console/`);
    await expect
      .poll(() => advance(1_000).then(() => pages.text('')))
      .toMatch(/release failed\ncall-17\ncalls\n.*\n.*NOT_FOUND/);
    expect(await pages.text('delayed')).toContain('publishing it failed');
  });

  test('is cancelled once, even if the form is resubmitted', async () => {
    const { got, pages, page } = await delayedCall();
    expect(await pages.press(page, 'Cancel')).toMatchObject({ kind: 'done' });
    expect(await pages.again()).toMatchObject({
      kind: 'nothing',
      text: 'The message was cancelled.',
    });
    await advance(3 * hourMs);
    // Also checks the backlog, because a released message may not have reached the handler yet.
    expect([backlog('reminders'), got]).toEqual([0, []]);
  });

  test('is not changed by a stale page', async () => {
    const { ptk, pages, id, page } = await delayedCall();
    const old = await pages.markup(page);
    await ptk.delays.reschedule(id, { delayMs: hourMs });
    expect(await pages.pressOn(old, page, 'Cancel')).toMatchObject({
      kind: 'refused',
      text: expect.stringContaining('was replaced or rescheduled since'),
    });
    expect(await ptk.delays.get(id)).toMatchObject({ state: 'pending' });
  });

  test.each(splitBetweenDatabases(['delayed', 'delayed?id=next-step', 'message?key=reminder']))(
    '"Due now" on %s publishes no other message that has taken its id',
    async (path) => {
      const ptk = await connectedAnew();
      await ptk.publish('jobs', {
        key: 'reminder',
        id: 'next-step',
        delayMs: hourMs,
        text: 'remind',
      });
      const pages = consolePages(`http://${emulator().tasks.address}/console/`);
      const [old, asked] = [await pages.markup(path), await pages.press(path, 'Due now')];
      await ptk.publish('jobs', {
        key: 'close-account',
        id: 'next-step',
        delayMs: 720 * hourMs,
        text: 'close',
      });
      const before = await ptk.delays.get('next-step');
      const refused = { kind: 'refused', text: expect.stringContaining('close-account') };
      expect(await pages.pressOn(old, path, 'Due now')).toMatchObject(refused);
      expect(await pages.pressOn(asked.markup, path, 'Confirm: Due now')).toMatchObject(refused);
      expect(await ptk.delays.get('next-step')).toEqual(before);
    },
  );

  // Firestore only: Postgres schedules delayed messages itself, and has no Cloud Tasks queue to
  // pause.
  if (!onPostgres)
    test('has no "Due now" while its queue is paused, and an old button names the queue', async () => {
      const { ptk, id, pages } = await delayedCall();
      const asked = await pages.press('delayed', 'Due now');
      const client = tasksClient(emulator().tasks.address);
      await client.pauseQueue({ name: emulator().tasks.queues()[0]?.name ?? '' });
      await client.close();
      const paused = expect.stringContaining('Queue ptk is paused');
      for (const path of ['', 'delayed', 'message?key=call-17'])
        expect(await pages.text(path)).toEqual(paused);
      expect(await pages.text('delayed')).not.toContain('Due now');
      expect(await pages.pressOn(asked.markup, 'delayed', 'Confirm: Due now')).toMatchObject({
        kind: 'refused',
        text: paused,
      });
      expect(await ptk.delays.get(id)).toMatchObject({ generation: 1 });
    });
});

test('delayed messages are paged without repeats or gaps while earlier messages are added', async () => {
  const ptk = await connectedAnew();
  const delay = (first: number, count: number, delayMs: number) =>
    ptk.publish(
      'calls',
      Array.from({ length: count }, (_, index) => ({
        key: `call-${first + index}`,
        text: 'call back',
        delayMs: delayMs + index * 1_000,
      })),
    );
  await delay(1_000, 120, hourMs);
  const pages = consolePages(`http://${emulator().tasks.address}/console/`);
  const sizes: number[] = [];
  const shown: string[] = [];
  for (let path = 'delayed'; path !== '';) {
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
