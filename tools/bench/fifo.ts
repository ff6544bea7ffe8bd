import { startOurs } from './emulator/servers.ts';
import { openBlockedLoad } from './fifo/blocked-load.ts';
import { benchmarkOf } from './measure/figures.ts';
import { inTurn, medianRatio } from './measure/rounds.ts';

/** Measures whether a blocked stream slows the other streams. */
export const benchmark = benchmarkOf({
  async blocked(repeats) {
    const emulator = await startOurs();
    try {
      const load = openBlockedLoad(emulator.addresses);
      const { none, blocked } = await inTurn('p99 latency in ms', repeats, load.latencyP99);
      await load.close();
      return { blockedStreamP99Ratio: medianRatio(blocked, none) };
    } finally {
      await emulator.stop();
    }
  },
});
