import { onTestFinished } from 'vitest';
import { startEmulator } from '../../src/entry/emulator.ts';
import { connect } from '../../src/entry/index.ts';
import { freePort, run, untilAnswers } from '../../tools/scripts/servers/processes.ts';

type Service = {
  readonly folder: string;
  readonly script: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly isUnwrapped?: boolean;
  /** Whether the emulator runs in production mode, in which pushes need a token. */
  readonly production?: boolean;
  /** Registers a step of the clean-up. By default, the steps run after the current test. */
  readonly defer?: (close: () => Promise<void>) => void;
};

const caller = {
  PUSH_AUDIENCE: 'https://shop.example.com',
  PUSH_ACCOUNT: 'push@shop.iam.gserviceaccount.com',
};

/**
 * Starts a server, and an emulator whose subscription `shipping` pushes the topic
 * `orders` to the server's path `/pubsub`.
 */
export async function startPushedService({
  folder,
  env,
  isUnwrapped,
  production = false,
  defer = onTestFinished,
  ...program
}: Service) {
  const emulator = await startEmulator({ production });
  defer(emulator.close);
  const ptk = await connect({ projectId: 'shop', emulator, relay: false });
  defer(ptk.close);
  const PORT = String(await freePort());
  const url = `http://127.0.0.1:${PORT}`;
  const [topic] = await ptk.pubsub.createTopic('orders');
  await topic.createSubscription('shipping', {
    ackDeadlineSeconds: 60,
    pushConfig: {
      pushEndpoint: `${url}/pubsub`,
      ...(production && {
        oidcToken: { serviceAccountEmail: caller.PUSH_ACCOUNT, audience: caller.PUSH_AUDIENCE },
      }),
      ...(isUnwrapped && { noWrapper: { writeMetadata: true } }),
    },
  });
  const lines: string[] = [];
  const server = await run({
    ...program,
    name: 'the server',
    cwd: folder,
    env: {
      ...emulator.env,
      ...(production && caller),
      GOOGLE_CLOUD_PROJECT: 'shop',
      HOST: '127.0.0.1',
      PORT,
      ...env,
    },
    untilReady: () => untilAnswers(`${url}/pubsub`),
    onLine: (line) => void lines.push(line),
  });
  defer(server.kill);
  return { ptk, emulator, url, lines };
}
