import { describe, expect, test } from 'vitest';
import { nearestName } from '../../../src/shared/core/nearest-name.ts';
import { checkedOptions, is } from '../../../src/shared/core/option-checks.ts';

const shape = {
  topic: is.string,
  relay: is.boolean,
  client: is.having('a client', 'get'),
  queues: is.listOf(is.matching(/^q/, 'a queue')),
  dedup: is.object({ leaseMs: is.integer(100, 900) }),
  fifo: is.object({ leaseMs: is.integer(100), onPoison: is.oneOf('block', 'deadLetter') }),
};
const check = (given: unknown) =>
  checkedOptions('call', given as object, shape, { tz: 'It is spelled timeZone' });

describe('checkedOptions', () => {
  test('treats undefined and null as the default, at any depth', () => {
    expect([check(undefined), check(null)]).toEqual([{}, {}]);
    expect(
      check({ topic: null, relay: false, dedup: { leaseMs: null }, fifo: undefined }),
    ).toStrictEqual({ relay: false, dedup: {} });
  });

  test.each([
    [
      { topics: 'a' },
      'call has no option topics; there are topic, relay, client, queues, dedup, fifo. Did you mean topic?',
    ],
    [
      { dedup: { lease_ms: 100 } },
      'call has no option dedup.lease_ms; there are leaseMs. Did you mean leaseMs?',
    ],
    [{ leaseMs: 100 }, 'It belongs at dedup.leaseMs or fifo.leaseMs'],
    [{ dedup: { onPoison: 'block' } }, 'It belongs at fifo.onPoison'],
    [{ fifo: { topic: 'a' } }, 'It belongs at the top level, { topic }'],
    [{ tz: 'UTC' }, 'It is spelled timeZone'],
    [{ constructor: 1 }, /fifo$/],
    [{ relay: 'false' }, 'call: relay is "false"; it must be true or false'],
    [
      { dedup: { leaseMs: 901 } },
      'call: dedup.leaseMs is 901; it must be a whole number from 100 to 900',
    ],
    [{ dedup: true }, 'call: dedup is true; it must be an object with any of leaseMs'],
    [{ queues: ['q1', 'x'] }, 'call: queues is ["q1","x"]; it must be an array, each item a queue'],
    [{ client: Promise.resolve() }, 'call: client is an instance of Promise; it must be a client'],
    [
      { client: 'redis://me:secret@cache?token=secret' },
      'call: client is "redis://…@cache?…"; it must be a client',
    ],
    ['orders', 'call was given "orders" as its options'],
    [Promise.resolve({}), 'call was given an instance of Promise as its options'],
  ])('refuses %j', (given, message) => {
    expect(() => check(given)).toThrow(message);
  });
});

test.each([
  ['timezone', 'timeZone'],
  ['every', 'everyMs'],
  ['crom', 'cron'],
  ['x', undefined],
])('the nearest name to %s is %s', (name, nearest) => {
  expect(nearestName(name, ['cron', 'timeZone', 'everyMs'])).toBe(nearest);
});
