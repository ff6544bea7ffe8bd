import { setTimeout as pause } from 'node:timers/promises';
import { openPubsubLoad } from './pubsub-load.ts';
import { type Ours, startOurs } from './servers.ts';

const restMs = 20_000;
const warmUp = 10_000;
/**
 * A longer warm-up, whose result is only printed. By then, every buffer that a full load needs has
 * been allocated once.
 */
const longWarmUp = 100_000;
const million = 1_000_000;

/**
 * The idle resident memory after one million messages on one subscription, divided by the idle
 * resident memory after the first 10,000.
 */
export async function millionRssRatio(): Promise<number> {
  const ours = await startOurs();
  const load = await openPubsubLoad(ours.addresses.pubsub, 100);
  const restedMb: number[] = [];
  let passed = 0;
  for (const messages of [warmUp, longWarmUp, million]) {
    await load.pass(messages - passed);
    passed = messages;
    const busyMb = ours.rssMb();
    restedMb.push(await rssAtRest(ours));
    console.log(
      `after ${messages} messages: ${busyMb.toFixed(0)} MiB, at rest ${restedMb.at(-1)?.toFixed(0)}`,
    );
  }
  load.close();
  await ours.stop();
  return (restedMb.at(-1) ?? Number.NaN) / (restedMb[0] ?? Number.NaN);
}

/** The emulator collects garbage once it is idle, a few seconds after the last message. */
async function rssAtRest(ours: Ours): Promise<number> {
  await pause(restMs);
  return ours.rssMb();
}
