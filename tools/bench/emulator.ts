import {
  findGoogleEmulators,
  type GoogleService,
  startGoogleEmulator,
} from '../scripts/servers/google-emulators.ts';
import { openContendedCounter, openFirestoreLoad } from './emulator/firestore-load.ts';
import { millionRssRatio } from './emulator/memory.ts';
import { startOurs } from './emulator/servers.ts';
import { benchmarkOf, type Figures } from './measure/figures.ts';
import { sideBySide } from './measure/rounds.ts';

/** Each part starts its own processes and ends them. */
const parts: Readonly<Record<string, (repeats: number) => Promise<Figures>>> = {
  firestore: (repeats) =>
    besideGoogle('firestore', async (ours, official) => {
      const load = openFirestoreLoad(ours);
      const officialLoad = official === undefined ? undefined : openFirestoreLoad(official);
      const transactions = await sideBySide('transactions a second', repeats, {
        ours: () => load.transactions(3_000),
        official: officialLoad && (() => officialLoad.transactions(3_000)),
      });
      load.close();
      officialLoad?.close();
      return {
        firestoreTransactionRatioToOfficial: transactions.ratio,
      };
    }),

  burst: async (repeats) => {
    const ours = await startOurs();
    const counter = await openContendedCounter(ours.addresses.firestore);
    const { ours: burstFailures } = await sideBySide('burstFailures', repeats, {
      ours: counter.burstFailures,
    });
    await counter.close();
    await ours.stop();
    return { burstFailures };
  },

  million: async () => ({ millionRssRatio: await millionRssRatio() }),
};

async function besideGoogle(
  service: GoogleService,
  measure: (ours: string, official: string | undefined) => Promise<Figures>,
): Promise<Figures> {
  const installed = findGoogleEmulators()[service];
  if ('missing' in installed)
    console.log(
      `The ratios to Google's ${service} emulator are not measured: ${installed.missing}.`,
    );
  const official =
    'missing' in installed ? undefined : await startGoogleEmulator(service, installed);
  const ours = await startOurs();
  try {
    return await measure(ours.addresses[service], official?.address);
  } finally {
    await ours.stop();
    await official?.kill();
  }
}

/**
 * Speed and memory of the embedded emulator, compared with Google's emulators if they are
 * installed.
 */
export const benchmark = benchmarkOf(parts);
