import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import { manualTime, realTime } from '../../../src/emulator/core/time.ts';
import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';

describe('manual time', () => {
  test('advance runs only due timers, in order and at their due times', async () => {
    const time = manualTime(0);
    const ran: [string, number][] = [];
    const note = (name: string) => () => void ran.push([name, time.nowMs()]);
    time.at(30, note('c'));
    time.at(10, note('a'));
    time.at(20, note('b'));
    time.at(31, note('never'));
    await time.advance(30);
    expect(ran).toEqual([
      ['a', 10],
      ['b', 20],
      ['c', 30],
    ]);
    expect(time.nowMs()).toBe(30);
  });

  test('advance runs timers set by other timers, over thirty days', async () => {
    const time = manualTime(0);
    let days = 0;
    const nextDay = () => {
      days += 1;
      time.after(86_400_000, nextDay);
    };
    time.after(86_400_000, nextDay);
    await time.advance(30 * 86_400_000);
    expect(days).toBe(30);
  });

  test('advance waits for a timer’s tracked work before the next timer', async () => {
    const time = manualTime(0);
    const seen: number[] = [];
    const work = async () => {
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
      seen.push(time.nowMs());
    };
    time.at(5, () => void time.track(work()));
    time.at(6, () => seen.push(6));
    await time.advance(10);
    expect(seen).toEqual([5, 6]);
  });

  test('a cancelled timer does not run', async () => {
    const time = manualTime(0);
    let ran = false;
    const cancel = time.at(5, () => {
      ran = true;
    });
    cancel();
    await time.advance(10);
    expect(ran).toBe(false);
  });
});

describe('settled', () => {
  test('runs timers due now, including newly set timers, but no later timers', async () => {
    const time = manualTime(0);
    const ran: string[] = [];
    time.at(0, () => {
      ran.push('now');
      time.after(0, () => ran.push('then'));
    });
    time.at(1, () => ran.push('later'));
    await time.settled();
    expect(ran).toEqual(['now', 'then']);
    expect(time.nowMs()).toBe(0);
  });

  test('waits for tracked work in real time', async () => {
    const time = realTime();
    const ran: string[] = [];
    const work = async () => {
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
      ran.push('worked');
    };
    time.after(0, () => void time.track(work()));
    time.after(60_000, () => ran.push('later'));
    await time.settled();
    expect(ran).toEqual(['worked']);
    time.close();
  });
});

test('100,000 timers run by due time, and ties in creation order', () => {
  const random = seededRandom(3);
  const expected: [number, number][] = [];
  const ran: [number, number][] = [];
  const heap = timerHeap<number>();
  for (let made = 0; made < 100_000; made++) {
    const dueAtMs = Math.floor(random() * 1_000);
    const timer = heap.add(dueAtMs, made);
    if (random() < 0.7) heap.cancel(timer);
    else expected.push([dueAtMs, made]);
  }
  for (let due = heap.take(2_000); due; due = heap.take(2_000)) ran.push([due.dueAtMs, due.value]);
  expect(ran).toEqual(
    expected.sort(([left, first], [right, second]) => left - right || first - second),
  );
});

test('a real 30-day timer does not overflow and fire at once', async () => {
  const time = realTime();
  let ran = false;
  time.after(30 * 86_400_000, () => {
    ran = true;
  });
  await new Promise<void>((resolve) => void time.after(20, resolve));
  expect(ran).toBe(false);
  time.close();
});
