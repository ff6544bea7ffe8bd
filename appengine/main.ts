import { connectBase, connectedToPublish } from '../src/runtime/clients.ts';
import { openDedupStore } from '../src/runtime/dedup-store.ts';
import { connectDelay } from '../src/runtime/delay-parts.ts';
import { askFirestore, createReadiness } from '../src/runtime/readiness.ts';
import { calendar } from '../src/shared/calendar.ts';
import { textOf } from '../src/shared/core/errors.ts';
import { system } from '../src/shared/core/time.ts';
import { createRelease } from '../src/shared/delay/release.ts';
import { createLateness } from '../src/shared/delay/status.ts';
import { oidcVerifier } from '../src/shared/google/oidc.ts';
import { otelMeter } from '../src/shared/otel.ts';
import { preferBundledClients } from '../src/shared/packages.ts';
import { boundBodies } from '../src/shared/transports/bodies.ts';
import { createApp } from './app.ts';

try {
  preferBundledClients(import.meta.dirname);
  const base = connectBase('appengine', process.env);
  boundBodies();
  const { RELEASE_URL, RELEASE_ACCOUNT, DRAINING_QUEUES } = base.settings;
  const [parts, { store }] = await Promise.all([connectDelay(base.settings, process.env), openDedupStore(base.settings, base.log)]);
  const meter = otelMeter();
  const lateness = createLateness({ ...base, store: parts.lateness, system });
  const onPublished = lateness.add;
  const release = createRelease({ ...base, ...parts, store, calendar, system, meter, onPublished });
  const emulator = process.env.CLOUD_TASKS_EMULATOR_HOST;
  const certsUrl = emulator && `http://${emulator}/oauth2/v3/certs`;
  const verify = RELEASE_URL ? oidcVerifier({ audience: RELEASE_URL, account: RELEASE_ACCOUNT, certsUrl }) : undefined;
  const pubsub = await base.pubsub();
  const warmUp = () => Promise.all([parts.warmUp(), connectedToPublish(pubsub)]);
  const queues = [...parts.queues, ...DRAINING_QUEUES.split(',')].filter((queue) => queue !== '');
  const isReady = createReadiness([askFirestore(parts.db, base.settings), () => store.get('ready')], system.clock, base.log);
  const app = createApp({ ...base, release, queues, verify, warmUp, isReady, meter });
  const port = process.env.PORT ?? '8080';
  const server = app.listen(Number(port), (error) => (error ? refuse(error) : base.log.info({ port }, 'listening')));
  process.once('SIGTERM', () => {
    app.drain();
    // At once, as the requests in hand may outlast the instance; and again for what they add.
    void lateness.close();
    server.close(() => void lateness.close().finally(() => process.exit(0)));
  });
} catch (error) {
  refuse(error);
}

function refuse(error: unknown): never {
  console.error(`appengine does not start: ${textOf(error)}`);
  process.exit(1);
}
