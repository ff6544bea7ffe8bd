import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { virtualTime } from '../../../simulate/time.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';
import { createIntake } from '../../../src/shared/transports/pull-intake.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

test.for([
  ['cancelled while it may still be connecting', 100, false],
  ['half-closed later, because its first message may be in transit', 5_000, true],
] as const)('a stream that has received nothing is %s', async ([, openMs, isHalfClosed]) => {
  const time = virtualTime(0);
  const clock: Clock = {
    nowMs: time.nowMs,
    monotonicMs: time.nowMs,
    after: (delayMs, run) => time.at(time.nowMs() + delayMs, run),
  };
  const stream = new PassThrough();
  const subscription = Object.assign(new EventEmitter(), {
    name: 'orders',
    _subscriber: { _stream: { _streams: [{ stream }] } },
    open() {},
    setOptions() {},
    async close() {},
  });
  const intake = createIntake(subscription, {
    system: { clock, randomId: () => 'id', random: () => 0.5 },
    log: silentLog,
    concurrency: 1,
    maxExtensionMs: 60_000,
    ackDelayMs: undefined,
    perSecond: undefined,
    extraStream: undefined,
    receive() {},
  });
  intake.open();
  await time.runUntil(openMs);
  intake.close(0);
  expect(stream.writableEnded).toBe(isHalfClosed);
});
