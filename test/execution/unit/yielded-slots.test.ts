import { expect, test } from 'vitest';
import { ack, type DeliveryContext } from '../../../src/shared/core/delivery.ts';
import {
  createLeasedRunner,
  type LeasedRecords,
} from '../../../src/shared/execution/scheduling/leased-runner.ts';
import { fakePull } from '../../support/fakes/fake-subscription.ts';

test('a delivery that is lost while it waits for its next turn frees no second slot', async () => {
  const started: string[] = [];
  const turnEnd = Promise.withResolvers<void>();
  const { fake, system } = fakePull(
    async ({ messageId }, { slotSharing }: DeliveryContext) => {
      started.push(messageId);
      await (messageId === '1' ? turnEnd.promise.then(slotSharing?.yield) : Promise.race([]));
      return ack('processed');
    },
    { options: { concurrency: 1, maxExtensionMs: 120_000 } },
  );
  fake.deliver('1');
  await system.time.advance(100_000);
  fake.deliver('2');
  fake.deliver('3');
  turnEnd.resolve();
  await system.time.advance(90_000);
  expect(started).toEqual(['1', '2']);
});

test('a retry that waits for its next turn leaves room for the body of another retry', async () => {
  const { system, pull } = fakePull(async () => ack('processed'), { options: { concurrency: 1 } });
  const ended: string[] = [];
  const claim: LeasedRecords['claim'] =
    async (id, { payloads, scope }) =>
    async () => {
      await payloads.get({ id, bytes: 100_000_000, sha256: '' });
      await scope.slotSharing?.yield();
      await scope.slotSharing?.yield();
      ended.push(id);
      return {};
    };
  const records = { system, claim, payloads: { get: async () => new Uint8Array() } };
  const runner = createLeasedRunner(records as unknown as LeasedRecords, {
    inRequest: (pass) => pass(pull.slots),
  });
  for (const id of ['a', 'b']) runner.begin(id, pull.slots);
  await system.time.settled();
  expect(ended.sort()).toEqual(['a', 'b']);
});
