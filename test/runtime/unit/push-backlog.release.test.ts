import { expect, test } from 'vitest';
import { envelope } from '../../support/clients/pushes.ts';
import { pushFleet } from '../support/push-fleet.ts';

const kinds = {
  'plain messages': (key: string) => envelope(key),
  'ordering keys': (key: string, lane: string) => envelope(key, {}, { orderingKey: lane }),
  streams: (key: string, lane: string, seq: number) =>
    envelope(key, { 'ptk-stream': lane, 'ptk-seq': String(seq), 'ptk-epoch': '1' }),
};
type Kind = keyof typeof kinds;

const lanesOf = (name: string, count: number, length: number, kind: Kind = 'plain messages') =>
  Array.from({ length: count }, (_, lane) =>
    Array.from({ length }, (_, index) =>
      kinds[kind](`${name}${lane}/${index + 1}`, `${name}${lane}`, index + 1),
    ),
  );

test.each(Object.keys(kinds) as Kind[])(
  'six instances run a stored backlog of %s at 0.7 of the rate of pushes or more',
  async (kind) => {
    const fleet = await pushFleet();
    const [lanes, length] = [24, 14];
    void fleet.pushAll(lanesOf('live', lanes, length, kind));
    const liveMs = await fleet.msUntilEnded(lanes * length);
    await fleet.resumeWith(lanesOf('held', lanes, length, kind));
    const storedMs = await fleet.msUntilEnded(2 * lanes * length);
    expect(liveMs / storedMs).toBeGreaterThanOrEqual(0.7);
    expect(fleet.state.peakOfInstance).toBe(4);

    await fleet.service.advance(120_000);
    const created = fleet.tasks.size;
    await fleet.service.advance(600_000);
    expect(fleet.tasks.size).toBe(created);
    const keys = fleet.runs.map(({ key }) => key.split('/'));
    for (const runs of Map.groupBy(keys, ([lane]) => lane).values()) {
      const order = runs.map(([, seq]) => Number(seq));
      if (kind === 'plain messages') order.sort((a, b) => a - b);
      expect(order).toEqual(Array.from({ length }, (_, index) => index + 1));
    }
  },
);

test('instances work on different parts of a large backlog, with half of the dispatches of their queue', async () => {
  const fleet = await pushFleet({ dispatches: 60 });
  await fleet.resumeWith(lanesOf('held', 10, 200));
  const before = fleet.reads();
  const ms = await fleet.msUntilEnded(2_000);
  expect(((2_000 / 24) * 1_000) / ms).toBeGreaterThanOrEqual(0.7);
  expect((fleet.reads() - before) / 2_000).toBeLessThan(8);
  expect(Math.max(...[...fleet.tasks.values()].map(({ extra = 0 }) => extra))).toBe(30);
});

test.each([
  ['plain messages', 1_500],
  ['ordering keys', 2_500],
  ['streams', 2_500],
] as const)('during a backlog of %s, a push starts within %d ms', async (kind, limitMs) => {
  const fleet = await pushFleet({ instances: 1 });
  await fleet.resumeWith(lanesOf('held', 4, 25, kind));
  await fleet.service.advance(3_000);
  const pushedAtMs = fleet.service.nowMs();
  void fleet.pushAll([[envelope('live')]]);
  expect(await fleet.msUntilEnded(101)).toBeLessThan(35_000);
  expect(Number(fleet.runs.find(({ key }) => key === 'live')?.atMs) - pushedAtMs).toBeLessThan(
    limitMs,
  );
});

test('a slow handler does not delay the next page, even if no extra wake-up can be created', async () => {
  const handlerMs = (key: string) => (key === 'held0/1' ? 25_000 : 100);
  const fleet = await pushFleet({ instances: 1, handlerMs });
  fleet.state.refusesExtras = true;
  await fleet.resumeWith(lanesOf('held', 4, 30));
  expect(await fleet.msUntilEnded(119)).toBeLessThan(10_000);
  expect(fleet.service.warnings).toContainEqual(
    expect.stringContaining('extra wake-up not created'),
  );
});

test('a backlog that fits into the slots of an instance creates no extra wake-up', async () => {
  const fleet = await pushFleet();
  await fleet.resumeWith(lanesOf('held', 4, 1));
  await fleet.msUntilEnded(4);
  expect([...fleet.tasks.values()].filter(({ extra }) => extra)).toEqual([]);
});
