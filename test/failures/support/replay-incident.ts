import { expect } from 'vitest';
import type { ConnectOptions } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { shortenWaitForSeek } from '../../support/time/short-seek-wait.ts';

export const minute = 60_000;

/** An emulator in manual time for the tests of a file. */
export function replayIncidents() {
  const time = manualTime();
  const { connectedAnew, environment } = connections({ time });

  /** Publishes the messages a, b and c. A faulty deployment turns b into a dead letter. */
  async function afterIncident(order: object, options: object = {}, given: ConnectOptions = {}) {
    const ptk = await connectedAnew(given);
    shortenWaitForSeek();
    await ptk.pubsub.createTopic('events');
    await ptk.pubsub.createSubscription('events', 'mirror', {
      retainAckedMessages: true,
      enableMessageOrdering: 'orderingKey' in order,
    });
    const handled: string[] = [];
    const refused = new Set(['b']);
    const failing = new Set<string>();
    const handle = (message: { text(): string }) => {
      if (failing.has(message.text())) throw new Error('down');
      return refused.has(message.text())
        ? deadLetter('refused')
        : void handled.push(message.text());
    };
    await ptk.subscribe('mirror', handle, { retry: {}, ...options });
    const wait = async (ms = 0) => {
      await ptk.settled();
      await time.advance(ms);
      await ptk.settled();
    };
    const publish = async (text: string, key = text) => {
      await ptk.publish('events', { key, text, ...order });
      await wait(1_000);
    };
    const startMs = time.nowMs();
    for (const text of ['a', 'b', 'c']) await publish(text);
    expect([handled.splice(0), await ptk.deadLetters.count()]).toEqual([['a', 'c'], 1]);
    refused.clear();
    await wait(2 * minute);

    const replay = async (from = startMs) => {
      await ptk.subscriptions.replay('mirror', { from });
      await wait(1_000);
    };
    const retry = async () => {
      const count = await ptk.deadLetters.retry({ consumer: 'mirror' });
      await wait(1_000);
      return count;
    };
    /**
     * Takes a snapshot of the dead-letter records.
     * @returns a function that restores them as unresolved, which is how version 0.6.0 leaves them
     */
    const saveLetters = () => storedIn(ptk, 'dead-letters').snapshot();
    const open = () => ptk.deadLetters.count();
    return { ptk, handled, refused, failing, wait, publish, replay, retry, saveLetters, open };
  }

  return { time, environment, afterIncident };
}
