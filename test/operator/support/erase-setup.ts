import type { Toolkit } from '../../../src/connect/api.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { minute, openStage, type Stage } from '../../support/setups/incident-setup.ts';

export const [secret, control] = ['SECRET-MARKER-1', 'CONTROL-MARKER-2'];
export const day = 1_440 * minute;
/**
 * A text so large that it is stored separately from its message's record, in two chunks on
 * Firestore.
 */
export const large = (marker: string): string => `${marker} `.repeat(70_000);

export const marked = (marker: string, more: object = {}) =>
  ({ text: marker, attributes: { note: marker }, ...more }) as Outgoing;

export const failing = (message: { text(): string }): never => {
  throw new Error(`cannot handle ${message.text().slice(0, 20)}`);
};

/**
 * Subscribes to `orders` several times, so that a message gets stored in every way that the toolkit
 * has.
 */
export async function subscribeAll(ptk: Toolkit, ran: string[]): Promise<void> {
  const topic = 'orders';
  await ptk.subscribe('done', (message) => void ran.push(message.key), { topic });
  await ptk.subscribe('waits', () => retry({ delayMs: day }), { topic });
  await ptk.subscribe('dead', (message) => deadLetter('refused', message.text().slice(0, 20)), {
    topic,
  });
  await ptk.subscribe('fails', failing, { topic, retry: { attempts: 1 } });
  const backOff = { seconds: 600 };
  await ptk.pubsub.createSubscription(topic, 'nacks', {
    retryPolicy: { minimumBackoff: backOff, maximumBackoff: backOff },
  });
  await ptk.subscribe('nacks', failing);
}

export async function openErasing(...given: Parameters<typeof openStage>) {
  const stage = await openStage(...given);
  return { ...stage, erase: erasing(stage) };
}

export const erasing =
  (stage: Stage, tools: Pick<Stage, 'json'> = stage) =>
  async (...args: string[]) => {
    await stage.beforeFix();
    const { erase } = await tools.json('erase', ...args);
    await stage.catchUp();
    return erase;
  };
