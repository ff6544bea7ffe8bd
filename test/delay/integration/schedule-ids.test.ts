import { expect, test, vi } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { collected } from '../../support/data/collected.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew, connected, environment, emulator } = connections({
  time: manualTime(Date.UTC(2031, 0, 1)),
});
const hourMs = 3_600_000;
const pending = (ptk: Toolkit) => collected(ptk.delays.list());
const advance = (ms: number) => emulator().time.advance(ms);

test('a schedule without an id is refused with the id under which it is stored', async () => {
  const ptk = await connectedAnew();
  const at = (hour: number, message: object) =>
    ptk.delays.schedule('mails', { text: 'a', ...message } as never, { cron: `0 ${hour} * * *` });
  await expect(at(8, { key: 'digest' })).rejects.toThrow('such as id: "mails/digest"');
  await at(8, { key: 'digest', id: 'mails/digest' });
  await at(17, { key: 'digest', id: 'mails/digest/0123456789abcdef' });
  for (const id of ['random-1', 'random-2']) await at(9, { id });
  await expect(at(8, { key: 'digest' })).rejects.toThrow(/pass its id: "mails\/digest"$/);
  await expect(at(17, { key: 'digest' })).rejects.toThrow(/its id: "mails\/digest\/0123\w+"$/);
  await expect(at(9, {})).rejects.toThrow(/cancel its copies: "random-\d", "random-\d"$/);
  expect(await pending(ptk)).toHaveLength(4);
});

test('a delayed message that replaces a schedule warns', async () => {
  const warn = vi.fn();
  const ptk = await connectedAnew({ log: { ...silentLog, warn } });
  await ptk.delays.schedule('mails', { id: 'digest', text: 'a' }, { cron: '0 8 * * *' });
  await ptk.publish('mails', { id: 'digest', text: 'a', delayMs: hourMs });
  expect(warn).toHaveBeenLastCalledWith({ delayId: 'digest' }, expect.stringContaining('replaces'));
});

const cancellations: Record<string, (ptk: Toolkit, id: string) => Promise<string>> = {
  'on its own': (ptk, id) => ptk.delays.cancel(id),
  'in a transaction': (ptk, id) =>
    ptk.transaction((transaction) => ptk.delays.cancel(id, { transaction })),
};

test.each(Object.entries(cancellations))(
  'a cancellation %s refuses the key of a waiting message, and remembers any other unknown id',
  async (_, cancel) => {
    const ptk = await connectedAnew();
    expect(await cancel(ptk, 'order-17')).toBe('unknown');
    await ptk.publish('mails', { key: 'order-17', text: 'a', delayMs: hourMs });
    await expect(cancel(ptk, 'order-17')).rejects.toThrow('use its id: "mails/order-17"');
    expect([await cancel(ptk, 'other'), await cancel(ptk, 'other')]).toEqual([
      'unknown',
      'unknown',
    ]);
    expect(await ptk.delays.get('other')).toMatchObject({ state: 'cancelled' });
    expect(await ptk.delays.reschedule('other', { delayMs: 1 })).toBe('unknown');
    expect(await cancel(ptk, 'mails/order-17')).toBe('cancelled');
    expect(await cancel(ptk, 'mails/order-17')).toBe('cancelled');
    expect(await cancel(ptk, 'order-17')).toBe('unknown');
  },
);

test('a cancellation refuses the key of a message that its own transaction has delayed', async () => {
  const ptk = await connectedAnew();
  const both = ptk.transaction(async (transaction) => {
    await ptk.publish('mails', { key: 'a', text: 'a', delayMs: hourMs }, { transaction });
    await ptk.delays.cancel('a', { transaction });
  });
  await expect(both).rejects.toThrow('use its id: "mails/a"');
});

test('the command fails for the key of a waiting message, and names its id', async () => {
  const ptk = await connectedAnew();
  await ptk.publish('mails', { key: 'a', text: 'a', delayMs: hourMs });
  for (const verb of ['get', 'cancel']) {
    const lines: string[] = [];
    const print = (line: string) => void lines.push(line);
    const exitCode = await runCli(['delay', verb, 'a'], environment(), print).catch((error) => {
      print(error.message);
      return 1;
    });
    expect([exitCode, lines.join()]).toEqual([1, expect.stringContaining('"mails/a"')]);
  }
  expect(await pending(ptk)).toHaveLength(1);
});

type Delay = (ptk: Toolkit, topic: string, more?: object) => Promise<{ dueAt?: Date }>;
const inAnHour = { id: 'daily', key: 'a', text: 'a', delayMs: hourMs };
const publishes: Record<string, Delay> = {
  'a delayed message': (ptk, topic, more) => ptk.publish(topic, { ...inAnHour, ...more }),
  'a message in a stream': (ptk, topic, more) =>
    ptk.publish(topic, { ...inAnHour, stream: topic.replace(/.*\//, ''), ...more }),
  'a message in a transaction': (ptk, topic, more) =>
    ptk.transaction((transaction) => ptk.publish(topic, { ...inAnHour, ...more }, { transaction })),
};
const daily: Delay = (ptk, topic) =>
  ptk.delays.schedule(topic, { id: 'daily', text: 'a' }, { cron: '0 9 * * *' });

test.each(Object.entries({ ...publishes, 'a schedule': daily }))(
  '%s is refused while its id waits for another topic',
  async (_, delay) => {
    const ptk = await connectedAnew();
    await delay(ptk, 'reports');
    await delay(ptk, `projects/${ptk.pubsub.projectId}/topics/reports`);
    await expect(delay(ptk, 'mails')).rejects.toMatchObject({ code: 'KEY_CONFLICT' });
    expect(await pending(ptk)).toMatchObject([{ target: expect.stringMatching(/reports$/) }]);
    await ptk.delays.cancel('daily');
    await delay(ptk, 'mails');
    expect(await pending(ptk)).toMatchObject([{ target: expect.stringMatching(/mails$/) }]);
  },
);

test('a refused id takes no sequence number from a transaction that commits anyway', async () => {
  const ptk = await connectedAnew();
  await ptk.publish('reports', inAnHour);
  await ptk.transaction((transaction) =>
    ptk.publish('mails', { ...inAnHour, stream: 's' }, { transaction }).catch(() => {}),
  );
  expect(await ptk.publish('mails', { stream: 's', key: 'b', text: 'b' })).toMatchObject({
    sequence: 1,
  });
});

test.each(Object.entries(publishes))(
  '%s keeps its due time when it is repeated, and starts again with another key, body or delay',
  async (_, delay) => {
    const ptk = await connectedAnew();
    const waitMs = async (more?: object) => {
      await advance(60_000);
      const { dueAt } = await delay(ptk, 'mails', more);
      expect((await ptk.delays.get('daily'))?.dueAt).toEqual(dueAt);
      return Number(dueAt) - emulator().time.nowMs();
    };
    expect([await waitMs(), await waitMs()]).toEqual([hourMs, hourMs - 60_000]);
    await ptk.delays.reschedule('daily', { delayMs: 5 * hourMs });
    expect(await waitMs()).toBe(5 * hourMs - 60_000);
    expect([await waitMs({ text: 'b' }), await waitMs({ text: 'b', key: 'b' })]).toEqual([
      hourMs,
      hourMs,
    ]);
    const longer = { text: 'b', key: 'b', delayMs: 2 * hourMs };
    expect(await waitMs(longer)).toBe(2 * hourMs);
    await ptk.delays.cancel('daily');
    expect(await waitMs(longer)).toBe(2 * hourMs);
  },
);

test('neither the repeat of a large message nor its cancellation in a stream leaves a body', async () => {
  const ptk = await connectedAnew();
  for (const _ of [1, 2]) await ptk.publish('mails', { ...inAnHour, text: 'a'.repeat(200_000) });
  await ptk.publish('mails', { ...inAnHour, id: 'b', stream: 's', text: 'b'.repeat(200_000) });
  await ptk.delays.cancel('b');
  expect(await storedIn(ptk, 'payloads').count()).toBe(1);
});

test.each([
  ['small', 'new'],
  ['large', 'new'.repeat(50_000)],
])('a due occurrence runs once if a deploy changes its %s body meanwhile', async (_, text) => {
  const got: string[] = [];
  const start = async (ptk: Toolkit, text: string) => {
    await ptk.subscribe('mails', (message) => void got.push(message.text()));
    await ptk.delays.schedule('mails', { id: 'digest', text }, { everyMs: 3_600_000 });
    return ptk;
  };
  const old = await start(await connectedAnew(), 'old');
  const endOutage = emulator().faults.add({ kind: 'fail-before', rpc: 'Publisher.Publish' });
  await old.delays.reschedule('digest', { delayMs: 0 });
  await expect.poll(() => old.delays.get('digest')).toMatchObject({ state: 'releasing' });
  await old.close();
  const ptk = await start(await connected(), text);
  endOutage();
  for (let step = 0; step < 3; step++) await emulator().time.advance(1_800_000);
  await ptk.settled();
  expect(got).toEqual(['old', text]);
});

test('a schedule with a start time keeps its timing if a deploy changes it during a release', async () => {
  const got: string[] = [];
  const old = await connectedAnew();
  const at = emulator().time.nowMs();
  const hourly = { everyMs: 3_600_000, at };
  const start = async (ptk: Toolkit, text: string) => {
    await ptk.subscribe('mails', (message) => void got.push(message.text()));
    await ptk.delays.schedule('mails', { id: 'digest', text }, hourly);
    return ptk;
  };
  const endOutage = emulator().faults.add({ kind: 'fail-before', rpc: 'Publisher.Publish' });
  await start(old, 'old');
  await expect.poll(() => old.delays.get('digest')).toMatchObject({ state: 'releasing' });
  await old.close();
  const ptk = await start(await connected(), 'new');
  endOutage();
  await emulator().time.advance(1_800_000);
  await ptk.settled();
  expect(got).toEqual(['old']);
  expect(await pending(ptk)).toMatchObject([{ id: 'digest', dueAtMs: at + 3_600_000 }]);
});

test('a due occurrence runs once if its schedule is cancelled, and then scheduled for other times', async () => {
  const got: string[] = [];
  const old = await connectedAnew();
  await old.subscribe('mails', () => {});
  await old.delays.schedule('mails', { id: 'digest', text: 'old' }, { everyMs: 3_600_000 });
  const endOutage = emulator().faults.add({ kind: 'fail-before', rpc: 'Publisher.Publish' });
  await old.delays.reschedule('digest', { delayMs: 0 });
  await expect.poll(() => old.delays.get('digest')).toMatchObject({ state: 'releasing' });
  await old.close();
  const ptk = await connected();
  await ptk.subscribe('mails', (message) => void got.push(message.text()));
  expect(await ptk.delays.cancel('digest')).toBe('tooLate');
  await ptk.delays.schedule('mails', { id: 'digest', text: 'new' }, { everyMs: 86_400_000 });
  endOutage();
  await emulator().time.advance(7_200_000);
  await ptk.settled();
  expect(got).toEqual(['old']);
  expect(await pending(ptk)).toMatchObject([{ id: 'digest', recurrence: { everyMs: 86_400_000 } }]);
});
