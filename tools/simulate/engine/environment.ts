import { createDocuments } from '../fakes/firestore.ts';
import type { BrokerTrouble } from '../fakes/pubsub.ts';
import { createRedis } from '../fakes/redis.ts';
import { startMs, type Troubles } from '../scenarios/basic/plan.ts';
import { currentLibrary } from '../toolkit/library.ts';
import { released } from '../toolkit/released-versions.ts';
import { createMachine, type Machine } from './machine.ts';
import { createDice, type Dice } from './random.ts';
import { EndlessRun, mostSteps } from './step-limit.ts';
import { virtualTime } from './virtual-time.ts';

export const calmCalls = { refused: 0, lost: 0, late: 0, slow: 0, frozen: 0 };
export const calmBroker = { duplicate: 0, detour: 0, lostAck: 0 };

export type Stage = ReturnType<typeof createStage>;

/**
 * What every scenario needs for a run: virtual time, random numbers, the timeline, the databases,
 * and machines whose calls fail as planned.
 */
export function createStage(plan: Troubles, isTold: boolean) {
  const story: string[] = [];
  let steps = 0;
  const time = virtualTime(startMs, () => {
    if (++steps > mostSteps) throw new EndlessRun(sinceMs(), story);
  });
  const sinceMs = (): number => time.nowMs() - startMs;
  let troubledUntilMs = plan.troubledMs;
  const isTroubled = () => sinceMs() < troubledUntilMs;
  const misfortunes = { spared: new Set(plan.spared), struck: [] as string[] };
  const diceOf = (name: string): Dice => createDice(plan.seed, name, misfortunes);
  const tell = (text: () => string): void => {
    if (isTold) story.push(`${(sinceMs() / 1_000).toFixed(3).padStart(9)} s  ${text()}`);
  };
  const releaseOf = (name: string) => {
    const { earlier, release } = plan;
    if (earlier && sinceMs() < earlier.untilMs) return earlier.release;
    return release && diceOf(`library of ${name}`).strikes(release, 0.5) ? release : undefined;
  };
  let downUntilMs = 0;
  const isDown = () => time.nowMs() < downUntilMs;
  const documents = createDocuments(time.nowMs);
  const callTrouble = () => (isTroubled() ? plan.calls : calmCalls);

  return {
    time,
    sinceMs,
    isTroubled,
    diceOf,
    story,
    tell,
    isDown,
    documents,
    misfortunes: misfortunes.struck,
    redis: createRedis(time.nowMs),
    /** Reads a Firestore collection directly, without a simulated call. */
    all: <T>(collection: string): T[] =>
      [...(documents.collections.get(collection)?.values() ?? [])].map(({ fields }) => fields as T),
    deliveryTrouble: (): BrokerTrouble => (isTroubled() ? plan.broker : calmBroker),
    startMachine(name: string, skewMs: number, mayBeOld = true): Machine {
      const release = mayBeOld ? releaseOf(name) : undefined;
      if (release) tell(() => `${name} has version ${release}`);
      const library = release ? released(release) : currentLibrary;
      return createMachine({
        name,
        library,
        time,
        dice: diceOf(name),
        diceOf: (part) => diceOf(`${part} of ${name}`),
        skewMs,
        trouble: callTrouble,
        isDown,
        tell,
      });
    },
    /**
     * Injects faults into calls, deliveries and handlers again, as in the first minutes of the run.
     */
    resumeTrouble(forMs: number): void {
      troubledUntilMs = sinceMs() + forMs;
    },
    beginOutage(forMs: number): void {
      tell(() => `no service answers for ${forMs} ms`);
      downUntilMs = Math.max(downUntilMs, time.nowMs() + forMs);
    },
  };
}
