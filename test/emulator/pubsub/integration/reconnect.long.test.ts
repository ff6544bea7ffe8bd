import { afterAll, describe, expect } from 'vitest';
import { createFaults } from '../../../../src/emulator/core/faults.ts';
import { noJournal } from '../../../../src/emulator/core/journal.ts';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { listen } from '../../../../src/emulator/listen.ts';
import { createPubsubEmulator } from '../../../../src/emulator/pubsub/service.ts';
import { freePort } from '../../../../tools/scripts/servers/processes.ts';
import { statement, type Target } from '../../../support/clients/targets.ts';
import { acking, withPubsub } from '../../support/pubsub-targets.ts';

const time = manualTime();
const emulator = createPubsubEmulator({ time, faults: createFaults(), journal: noJournal });
// Not port 0: another process could be given that port while the server is down.
let server = await listen(emulator.register, await freePort());
const target: Target = { name: 'embedded', address: server.address };
afterAll(async () => {
  emulator.close();
  time.close();
  await server.close();
});

describe('Pub/Sub reconnect', () => {
  statement(
    target,
    28,
    'a subscriber goes on by itself when its server goes down hard and comes back on the same port',
    withPubsub(target, async (pubsub) => {
      const [topic] = await pubsub.createTopic('orders');
      const { texts, errors } = await acking(topic);
      await topic.publishMessage({ data: Buffer.from('before') });
      await expect.poll(() => texts).toEqual(['before']);
      await expect
        .poll(() => emulator.backlog(`projects/${pubsub.projectId}/subscriptions/worker`))
        .toBe(0);
      await server.close();
      await expect.poll(() => emulator.openStreams()).toEqual([]);
      server = await listen(emulator.register, Number(target.address.split(':').at(-1)));
      await topic.publishMessage({ data: Buffer.from('after') });
      await expect.poll(() => texts).toEqual(['before', 'after']);
      expect(errors).toEqual([]);
    }),
    { notApplicable: 'no test shuts it down' },
  );
});
