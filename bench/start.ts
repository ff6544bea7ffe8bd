import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { pushBody } from '../test/support/processes/deployables.ts';
import { queues } from './emulator/project.ts';
import { type Benchmark, type Figures, measureParts } from './measure/figures.ts';
import { asInstalledHere, install, installArchive } from './start/install.ts';
import { type Start, startFunction, startInTurn, startProgram } from './start/processes.ts';
import { onEmulator } from './start/services.ts';

const clients = ['@google-cloud/pubsub', '@google-cloud/firestore', '@google-cloud/tasks'] as const;

const figuresOf = (name: string, { ms, cpuMs }: Start): Figures => ({
  [`${name}Ms`]: ms,
  [`${name}CpuMs`]: cpuMs,
});
const over = (start: Start, empty: Start): Start => ({
  ms: start.ms - empty.ms,
  cpuMs: start.cpuMs - empty.cpuMs,
});

/** Names that no other start has used. */
let starts = 0;
const fresh = () => `orders-${++starts}`;

const connecting = (name: string) => `
import { connect } from 'pubsub-toolkit';
const ptk = await connect();
await ptk.subscribe('${name}', ready, { topic: '${name}' });
await ptk.publish('${name}', { key: 'order-17', json: { total: 20 } });`;

const clientAlone = (name: string) => `
import { PubSub } from '@google-cloud/pubsub';
const pubsub = new PubSub({ projectId: process.env.GOOGLE_CLOUD_PROJECT });
const [topic] = await pubsub.createTopic('${name}');
const [subscription] = await topic.createSubscription('${name}');
subscription.on('message', ready);
await topic.publishMessage({ json: { total: 20 } });`;

const parts: Readonly<Record<string, (repeats: number) => Promise<Figures>>> = {
  async import(repeats) {
    const { empty, ours, google } = await startInTurn('import', repeats * 3, {
      empty: () => startProgram('ready();'),
      ours: () => startProgram(`import 'pubsub-toolkit'; ready();`),
      google: () =>
        startProgram(`${clients.map((name) => `import '${name}';`).join(' ')} ready();`),
    });
    return {
      ...figuresOf('import', over(ours, empty)),
      ...figuresOf('googleImport', over(google, empty)),
    };
  },

  connect: (repeats) =>
    onEmulator(async (env) => {
      const { ours, google } = await startInTurn('connect', repeats, {
        ours: () => startProgram(connecting(fresh()), env),
        google: () => startProgram(clientAlone(fresh()), env),
      });
      return { ...figuresOf('connect', ours), ...figuresOf('googleConnect', google) };
    }),

  functions: (repeats) =>
    onEmulator(async (services) => {
      const env = {
        ...services,
        CONSUMER: 'bench',
        SINK: 'topic:final',
        FINAL_TOPIC: 'final',
        TASK_QUEUES: queues[0] ?? '',
      };
      const own = { source: join(import.meta.dirname, '../dist/deploy/functions'), env };
      const alone = { source: join(import.meta.dirname, 'start/google-alone.mjs'), env };
      const push = () => pushBody({ 'ptk-key': fresh() });
      const later = () => pushBody({ 'ptk-key': fresh(), 'ptk-delay-ms': '3600000' });
      const taken = await startInTurn('functions', repeats, {
        dedup: () => startFunction({ ...own, target: 'dedup', push: push() }),
        fifo: () => startFunction({ ...own, target: 'fifo', push: push() }),
        googleOnce: () => startFunction({ ...alone, target: 'once', push: push() }),
        delay: () => startFunction({ ...own, target: 'delay', push: later() }),
        googleLater: () => startFunction({ ...alone, target: 'later', push: later() }),
      });
      return Object.assign(
        {},
        ...Object.entries(taken).map(([name, start]) => figuresOf(name, start)),
      );
    }),

  async install() {
    const [ours, google] = [installArchive(), install(...clients.map(asInstalledHere))];
    return {
      installPackages: ours.packages,
      installMb: ours.mb,
      googleInstallPackages: google.packages,
      googleInstallMb: google.mb,
    };
  },
};

export const benchmark: Benchmark = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', multiple: true, default: Object.keys(parts) },
      repeats: { type: 'string', default: '5' },
    },
  });
  return measureParts(parts, values.only, Number(values.repeats));
};
