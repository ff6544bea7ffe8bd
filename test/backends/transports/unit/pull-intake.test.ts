import { EventEmitter } from 'node:events';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { createIntake } from '../../../../src/shared/backends/transports/pull-intake.ts';
import type { Clock } from '../../../../src/shared/core/ports.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { virtualTime } from '../../../../tools/simulate/engine/virtual-time.ts';
import { sharedPull } from '../support/shared-pull.ts';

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
  const intake = createIntake(() => subscription, {
    system: { clock, randomId: () => 'id', random: () => 0.5 },
    log: silentLog,
    concurrency: 1,
    held: { messages: 0, bytes: 0 },
    mostHeld: { messages: 1_000, bytes: 1_000_000 },
    extendsEndlessly: false,
    onChange() {},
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

test.for([
  { does: 'half-closes the new stream if the first was connected', wasConnected: true, resumes: 1 },
  { does: 'half-closes it also after a second short resume', wasConnected: true, resumes: 2 },
  { does: 'cancels it if no stream was connected', wasConnected: false, resumes: 1 },
])('closing right after a resume $does', async ({ wasConnected, resumes }) => {
  const { fake, streams, pull, advance, close } = sharedPull(async () => {});
  if (wasConnected) fake.deliver('1');
  await advance(100);
  for (let resumed = 0; resumed < resumes; resumed++) {
    pull.pause();
    pull.resume();
    await advance(5);
  }
  expect(streams).toHaveLength(1 + resumes);
  const stream = new PassThrough();
  Object.assign(streams[resumes] ?? {}, { _subscriber: { _stream: { _streams: [{ stream }] } } });
  const closed = close();
  await advance(5_000);
  await closed;
  expect(stream.writableEnded).toBe(wasConnected);
});
