import { type Flow, openFlow } from './delay/flow.ts';
import { sides, startStack } from './delay/stack.ts';
import { benchmarkOf, type Figures, median } from './measure/figures.ts';
import { inTurn, ratioWithSpread } from './measure/rounds.ts';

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
    for (const side of sides)
      for (let round = 0; round < warmUps; round++) await flow.enqueue[side]().then(flow.release);
    const { plain, ledger } = await inTurn(
      'ms that the 99th of 100 messages is late',
      repeats,
      flow.latenessP99,
    );
    return {
      latenessP99Ms: median(plain),
      latenessBusyShare: median(flow.busyShares.plain.slice(-repeats)),
      latenessP99MsLedger: median(ledger),
      ...ratioWithSpread('latenessRatio', ledger, plain),
      latenessBusyShareLedger: median(flow.busyShares.ledger.slice(-repeats)),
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
