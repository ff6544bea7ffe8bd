import { expect, test } from 'vitest';
import { operatorOf } from '../../../src/operator/operator.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { openRuntime } from '../../../src/runtime/open.ts';
import { deadLetterSubscription } from '../../../src/shared/backends/google/dead-letter-subscription.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { databaseOptions } from '../../support/databases/database-under-test.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connectedAnew, waitingKeys, emulator } = connections();

test.each([false, true])(
  'a redrive to the topic of a compact stream runs only where it was given up; transaction: %s',
  async (transaction) => {
    const ptk = await connectedAnew({ numbering: 'compact' });
    const [billing, shipping] = [recorder(), recorder()];
    let failures = 2;
    const bill: typeof billing.handle = async (message) => {
      if (message.text() === 'b' && failures-- > 0) throw new Error('down');
      await billing.handle(message);
    };
    await ptk.subscribe('billing', bill, {
      topic: 'orders',
      retry: { attempts: 1 },
      fifo: { onPoison: 'deadLetter' },
    });
    await ptk.subscribe('shipping', shipping.handle, {
      topic: 'orders',
      transaction: transaction as true,
    });
    const publish = (text: string) =>
      ptk.publish('orders', { key: text, text, stream: 'order-17' });
    for (const text of ['a', 'b', 'c']) await publish(text);

    const { database } = databaseOptions(ptk.projectId);
    const variables = { ...emulator().env, GOOGLE_CLOUD_PROJECT: ptk.projectId };
    const operator = openRuntime(configOf('redrive', variables, { database }), {
      log: silentLog,
      database,
    });
    const deadLetters = deadLetterSubscription(ptk.pubsub, 'dead-letters');
    const request = {
      deadLetters,
      messageIds: new Set<string>(),
      limit: 1,
      topic: 'orders',
      dryRun: false,
      consumer: '',
      keyOf: undefined,
      report() {},
    };
    // Redrives twice. The message fails again after the first redrive, so the second redrive refers
    // to the sequence number of a copy that the other consumer, `shipping`, has only skipped.
    for (const last of [3, 4]) {
      await expect.poll(() => ptk.streams.status('billing', 'order-17')).toMatchObject({ last });
      expect(waitingKeys('dead-letters')).toEqual(['b']);
      let pulls = 0;
      const once = {
        ...deadLetters,
        pull: async (most: number) => (pulls++ === 0 ? deadLetters.pull(most) : []),
      };
      expect(
        await operatorOf(operator).deadLetterTopics.redrive({
          ...request,
          deadLetters: once,
          as: 'accept-new',
        }),
      ).toMatchObject({ accepted: 1 });
    }
    await operator.close();
    await publish('d');
    await expect.poll(() => [billing.got.at(-1), shipping.got.at(-1)]).toEqual(['d', 'd']);
    expect([billing.got.join(''), shipping.got.join('')]).toEqual(['acbd', 'abcd']);
  },
);
