import { expect, test, vi } from 'vitest';
import { system } from '../../../src/shared/core/time.ts';
import { planNumbers } from '../../../src/shared/outbox/decide.ts';
import { createStreamRelay, resolveRelayParts } from '../../../src/shared/outbox/relay-turns.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { freezingClock } from '../../support/time/frozen-clock.ts';

test.each([
  ['the read', 'read-version'],
  ['the publish', 'read-version'],
  ['nothing', undefined],
])(
  'a relay frozen during %s marks the entry as published with the precondition %s',
  async (step, version) => {
    const clock = freezingClock(system.clock);
    const reach = (name: string) => name === step && clock.freeze(3_600_000);
    const message = { data: new Uint8Array(1), attributes: {} };
    const draft = { stream: 's', key: 'k', topic: 't', fingerprint: 'f', plain: true, message };
    const times = { nowMs: 1, handoffMs: 0 };
    const [entry] = planNumbers({ absentAtMs: 1 }, [draft as never], times).entries;
    const streams = {
      async pending() {
        reach('the read');
        return [{ id: 'k', version: 'read-version', entry }];
      },
      markPublished: vi.fn(async (_marks: readonly { version?: string }[]) => {}),
    };
    const publish = async () => {
      reach('the publish');
      return 'id';
    };
    const parts = {
      streams,
      leases: memoryRecordStore(clock),
      publisher: { publish, publishAll: async () => [await publish()] },
      system: { ...system, clock },
      log: silentLog,
    };
    await createStreamRelay(resolveRelayParts(parts as never))('s');
    expect(streams.markPublished.mock.calls.map(([[mark]]) => mark?.version)).toEqual([version]);
  },
);
