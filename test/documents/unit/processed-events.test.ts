import { describe, expect, test } from 'vitest';
import type { EventDecision, ProcessedEvents } from '../../../src/documents/versioned.ts';
import {
  decideEvent,
  eventHash,
  noEvents,
  processedEventsFault,
} from '../../../src/documents/versioned.ts';

/** Parses a list of events. For example, `a100` is the event `a` at time 100. */
const listed = (text: string) =>
  text
    .split(' ')
    .filter(Boolean)
    .map((name) => ({ hash: name.slice(0, 1), atMs: Number(name.slice(1)) }));
const known = (text: string, watermarkMs = 0): ProcessedEvents => ({
  events: listed(text),
  watermarkMs,
});
const decided = (
  before: ProcessedEvents,
  hash: string,
  atMs: number | undefined,
  maxEvents = 3,
): EventDecision => decideEvent(before, { hash, atMs }, { maxEvents });
const runs = (text: string, watermarkMs = 0): EventDecision => ({
  kind: 'run',
  next: known(text, watermarkMs),
});

describe('decideEvent', () => {
  test.each<[string, ProcessedEvents, string, number | undefined, EventDecision]>([
    ['the first event of a document runs', noEvents, 'a', 100, runs('a100')],
    ['a second event runs', known('a100'), 'b', 200, runs('a100 b200')],
    ['an event older than the listed events runs', known('b200'), 'a', 100, runs('b200 a100')],
    ['a new event with the same timestamp runs', known('a100'), 'b', 100, runs('a100 b100')],
    ['a listed event is a duplicate', known('a100 b200'), 'a', 100, { kind: 'duplicate' }],
    [
      'a listed event with another timestamp is a duplicate',
      known('a100 b200'),
      'a',
      999,
      { kind: 'duplicate' },
    ],
    [
      'a listed event without a timestamp is a duplicate',
      known('a100 b200'),
      'a',
      undefined,
      { kind: 'duplicate' },
    ],
    [
      'a listed event below the watermark is a duplicate',
      known('a100 b400', 300),
      'a',
      100,
      { kind: 'duplicate' },
    ],
    [
      'a listed event at the watermark is a duplicate',
      known('a300 b400', 300),
      'a',
      300,
      { kind: 'duplicate' },
    ],
    [
      'a new event just above the watermark runs',
      known('b400', 300),
      'c',
      301,
      runs('b400 c301', 300),
    ],
    [
      'a new event at the watermark is too old',
      known('b400', 300),
      'c',
      300,
      { kind: 'tooOld', watermarkMs: 300 },
    ],
    [
      'a new event just below the watermark is too old',
      known('b400', 300),
      'c',
      299,
      { kind: 'tooOld', watermarkMs: 300 },
    ],
    ['the earliest timestamp runs if no event was evicted', known('b400'), 'c', 1, runs('b400 c1')],
  ])('%s', (_, before, hash, atMs, decision) => {
    expect(decided(before, hash, atMs)).toEqual(decision);
  });

  test.each<[string, ProcessedEvents, string, number | undefined, EventDecision]>([
    ['the third event evicts nothing', known('a100 b200'), 'c', 300, runs('a100 b200 c300')],
    [
      'a fourth event evicts the oldest and raises the watermark',
      known('a100 b200 c300'),
      'd',
      400,
      runs('b200 c300 d400', 100),
    ],
    [
      'the oldest event is evicted from any position',
      known('c300 a100 b200'),
      'd',
      400,
      runs('c300 b200 d400', 100),
    ],
    [
      'with equal timestamps, the event applied first is evicted',
      known('a100 b100 c300'),
      'd',
      400,
      runs('b100 c300 d400', 100),
    ],
    [
      'the new event is kept even if it is the oldest',
      known('b200 c300 d400', 100),
      'e',
      150,
      runs('c300 d400 e150', 200),
    ],
    [
      'an eviction never lowers the watermark',
      known('c300 d400 e150', 200),
      'f',
      500,
      runs('c300 d400 f500', 200),
    ],
    [
      'a lowered limit evicts all excess events',
      known('a100 b200 c300 d400'),
      'e',
      500,
      runs('c300 d400 e500', 200),
    ],
  ])('with maxEvents 3: %s', (_, before, hash, atMs, decision) => {
    expect(decided(before, hash, atMs)).toEqual(decision);
  });

  test('with maxEvents 1, the last event is a duplicate and earlier events are too old', () => {
    const first = decided(noEvents, 'a', 100, 1);
    expect(first).toEqual(runs('a100'));
    expect(decided(known('a100'), 'b', 100, 1)).toEqual(runs('b100', 100));
    expect(decided(known('b100', 100), 'b', 100, 1)).toEqual({ kind: 'duplicate' });
    expect(decided(known('b100', 100), 'a', 100, 1)).toEqual({ kind: 'tooOld', watermarkMs: 100 });
  });

  test('an event without a timestamp is never too old, and gets the latest known timestamp', () => {
    expect(decided(noEvents, 'a', undefined)).toEqual(runs('a0'));
    expect(decided(known('b400 c350', 300), 'a', undefined)).toEqual(runs('b400 c350 a400', 300));
    expect(decided(known('', 300), 'a', undefined)).toEqual(runs('a300', 300));
  });

  test('in any delivery order, each event runs once or is reported as too old', () => {
    const instants = [300, 100, 100, 200, 100, 300, 200, 200, 100, 300, 300, 100];
    let before = noEvents;
    const outcomes = new Map<number, string[]>();
    // Delivers twelve events three times, each time in a different order.
    for (const step of [1, 5, 7]) {
      for (let turn = 0; turn < 12; turn++) {
        const event = (turn * step) % 12;
        const decision = decideEvent(
          before,
          { hash: `${event}`, atMs: instants[event] },
          { maxEvents: 4 },
        );
        if (decision.kind === 'run') before = decision.next;
        outcomes.set(event, [...(outcomes.get(event) ?? []), decision.kind]);
        expect(before.events.length).toBeLessThanOrEqual(4);
      }
    }
    for (const kinds of outcomes.values()) {
      expect(kinds).toHaveLength(3);
      // Each event either ran exactly once, or all of its copies were dead-lettered as too old.
      expect(kinds.filter((kind) => kind === 'run').length).toBe(kinds.includes('run') ? 1 : 0);
      if (!kinds.includes('run')) expect(new Set(kinds)).toEqual(new Set(['tooOld']));
    }
    expect([...outcomes.values()].flat()).toContain('tooOld');
  });
});

test('a hash has 22 characters, and is the same for the same key', () => {
  expect(eventHash('k')).toBe('glTDKakoUPbVOd03b0gW7i');
});

test.each<[unknown, string | undefined]>([
  [{ events: [], watermarkMs: 0 }, undefined],
  [{ events: [{ hash: 'a', atMs: 1 }], watermarkMs: 0 }, undefined],
  [{ v: 1, events: [], watermarkMs: 0 }, undefined],
  [{ v: 2, events: [], watermarkMs: 0 }, 'it is of format 2; this version reads format 1'],
  [null, 'it lacks events or watermarkMs'],
  ['x', 'it lacks events or watermarkMs'],
  [{ events: {}, watermarkMs: 0 }, 'it lacks events or watermarkMs'],
  [{ events: [], watermarkMs: '0' }, 'it lacks events or watermarkMs'],
  [{ events: [null], watermarkMs: 0 }, 'one of its events lacks hash or atMs'],
  [{ events: [{ hash: 'a' }], watermarkMs: 0 }, 'one of its events lacks hash or atMs'],
])('validating the field value %j yields: %s', (value, fault) => {
  expect(processedEventsFault(value)).toBe(fault);
});
