import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { startEmulator } from '../../../../src/emulator/server.ts';
import { statement } from '../../../support/clients/targets.ts';
import { hangMs } from '../../../support/time/until.ts';
import { definitions } from '../../support/pubsub-raw.ts';
import {
  codeOf,
  embeddedPubsub,
  pubsubTargets,
  withPubsub,
  withRawPubsub,
} from '../../support/pubsub-targets.ts';

const embedded = await embeddedPubsub();
afterAll(embedded.stop);
const { target: embeddedTarget } = embedded;

/** The status codes that a bad request may get. Clients retry none of them. */
const permanent = ['OK', 'INVALID_ARGUMENT', 'NOT_FOUND', 'UNIMPLEMENTED'];

describe('Pub/Sub wiring: a whole emulator', () => {
  statement(
    embeddedTarget,
    5,
    'a stop leaves nothing open: the process ends by itself, open streams and leases or not',
    async () => {
      const script = `
      import { startEmulator } from '${new URL('../../../../src/emulator/server.ts', import.meta.url)}';
      import { rawPubsub } from '${new URL('../../support/pubsub-raw.ts', import.meta.url)}';
      const emulator = await startEmulator();
      const raw = rawPubsub({ name: 'embedded', address: emulator.pubsub.address }, 'ptk');
      const topic = await raw.createTopic('orders');
      const stream = raw.stream(await raw.createSubscription('worker', topic));
      await raw.publish(topic, ['1']);
      await stream.count(1);
      raw.close();
      await emulator.close();
      console.log('stopped');`;
      const run = promisify(execFile)(
        process.execPath,
        ['--conditions=source', '--input-type=module', '--eval', script],
        {
          timeout: hangMs,
        },
      );
      expect((await run).stdout.trim()).toBe('stopped');
    },
  );

  statement(
    embeddedTarget,
    1,
    'a client reaches the server that its environment named when it was built',
    async () => {
      const [first, second] = await Promise.all([startEmulator(), startEmulator()]);
      onTestFinished(() => void vi.unstubAllEnvs());
      vi.stubEnv('PUBSUB_EMULATOR_HOST', first.env.PUBSUB_EMULATOR_HOST);
      const early = new PubSub({ projectId: 'ptk-wiring' });
      vi.stubEnv('PUBSUB_EMULATOR_HOST', second.env.PUBSUB_EMULATOR_HOST);
      const late = new PubSub({ projectId: 'ptk-wiring' });
      try {
        await early.createTopic('made-early');
        expect(await late.topic('made-early').exists()).toEqual([false]);
        expect(await early.topic('made-early').exists()).toEqual([true]);
      } finally {
        await Promise.all([early.close(), late.close()]);
        await Promise.all([first.close(), second.close()]);
      }
    },
  );
});

describe('Pub/Sub wiring: addresses', () => {
  // `https://` is not tested: from version 6.5, the client then uses TLS, which no emulator
  // supports.
  for (const prefix of ['', 'http://']) {
    test(`a client that is given ${prefix}HOST:PORT needs no credentials`, async () => {
      const pubsub = new PubSub({
        projectId: `ptk-${prefix.length}`,
        apiEndpoint: `${prefix}${embeddedTarget.address}/`,
        emulatorMode: true,
      });
      await pubsub.createTopic('orders');
      expect(embedded.topics().map(({ name }) => name)).toContain(
        `projects/ptk-${prefix.length}/topics/orders`,
      );
      await pubsub.close();
    });
  }
});

for (const target of pubsubTargets(embedded)) {
  describe(`Pub/Sub wiring: ${target.name}`, () => {
    statement(
      target,
      3,
      'a publish of 9.5 MB is taken',
      withPubsub(target, async (pubsub) => {
        const [topic] = await pubsub.createTopic('large');
        expect(await topic.publishMessage({ data: Buffer.alloc(9_500_000) })).toMatch(/^\d+$/);
      }),
    );

    statement(
      target,
      3,
      'a publish of 11 MB is refused for good',
      withRawPubsub(target, async (raw) => {
        const topic = await raw.createTopic('large');
        const messages = [{ data: Buffer.alloc(11_000_000) }];
        expect(await codeOf(raw.call('Publish', { topic, messages }))).toBe('INVALID_ARGUMENT');
      }),
      { differs: 'never answers it' },
    );

    statement(
      target,
      4,
      'no method responds to an empty request with a retryable code',
      withRawPubsub(target, async (raw) => {
        for (const [method, { requestStream }] of Object.entries(definitions)) {
          const code = requestStream
            ? await raw.stream('', { streamAckDeadlineSeconds: 0 }).ended
            : await codeOf(raw.call(method, {}));
          expect(permanent, `${method} answers ${code}`).toContain(code);
        }
      }),
      { differs: 'answers UNKNOWN to ListTopics without a project' },
    );
  });
}
