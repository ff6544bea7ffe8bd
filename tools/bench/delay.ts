import { type Flow, openFlow } from './delay/flow.ts';
import { startStack } from './delay/stack.ts';
import { benchmarkOf, type Figures, median } from './measure/figures.ts';
import { inTurn } from './measure/rounds.ts';

/**
 * Warm-up rounds of 4,000 messages. At a steady rate alone, V8 would not optimize the code within
 * minutes.
 */
const warmUps = 4;

type Part = (repeats: number) => Promise<Figures>;

/** The smallest lateness of any message in any part. */
let earliestMs = Number.POSITIVE_INFINITY;

/** Each part starts its own processes and ends them. */
const parts: Readonly<Record<string, Part>> = {
  lateness: withFlow(async (flow, repeats) => {
    for (let round = 0; round < warmUps; round++) await flow.enqueue().then(flow.release);
    const { ledger } = await inTurn('ms that the 99th of 100 messages is late', repeats, {
      ledger: flow.latenessP99,
    });
    return {
      latenessP99MsLedger: median(ledger),
      latenessBusyShareLedger: median(flow.busyShares.slice(-repeats)),
    };
  }),
};

function withFlow(measure: (flow: Flow, repeats: number) => Promise<Figures>): Part {
  return async (repeats) => {
    const stack = await startStack();
    try {
      const flow = openFlow(stack);
      const figures = await measure(flow, repeats);
      earliestMs = Math.min(earliestMs, flow.earliestMs());
      return { ...figures, earliestMs };
    } finally {
      await stack.stop();
    }
  };
}

/**
 * Measures delays from message to task and from task to message. Each built deployable runs in its
 * own process.
 */
export const benchmark = benchmarkOf(parts);
