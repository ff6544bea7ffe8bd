import { expect, test } from 'vitest';
import { createChanges } from '../../../../src/shared/backends/postgres/connection/changes.ts';
import { settingsOf } from '../../../../src/shared/backends/postgres/options.ts';
import type { Clock } from '../../../../src/shared/core/ports.ts';
import { virtualTime } from '../../../../tools/simulate/engine/virtual-time.ts';

test.each([
  { mayLag: [true, true], pollMs: 1_000, expected: 0 },
  { mayLag: [true, false], pollMs: 1_000, expected: 1 },
  { mayLag: [true], pollMs: 60_000, expected: 1 },
])(
  'a notification causes $expected reads for watchers with mayLag $mayLag and pollMs $pollMs',
  async ({ mayLag, pollMs, expected }) => {
    const { nowMs, at, runUntil } = virtualTime(0);
    const clock: Clock = { nowMs, monotonicMs: nowMs, after: (ms, run) => at(nowMs() + ms, run) };
    let notify = (_table: string) => {};
    const changes = createChanges(
      {
        listen(_, onNotification) {
          notify = onNotification;
        },
        async notify() {},
      },
      settingsOf({ listen: true, pollMs }),
      clock,
    );
    let reads = 0;
    const watch = changes.watchKeys('retries', async () => {
      reads += 1;
      return () => undefined;
    });
    const ignore = () => {};
    for (const one of mayLag) watch('owner', ignore, ignore, one);
    await runUntil(100);
    reads = 0;
    notify('retries');
    await runUntil(200);
    expect(reads).toBe(expected);
    await runUntil(200 + pollMs);
    expect(reads).toBe(expected + 1);
  },
);
