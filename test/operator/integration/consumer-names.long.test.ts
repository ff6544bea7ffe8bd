import { expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { connections } from '../../support/setups/connected.ts';
import { until } from '../../support/time/until.ts';

const time = manualTime();
const { connectedAnew, connected } = connections({ time });
const retry = { attempts: 5, minMs: 600_000, maxMs: 600_000 };

test.each([
  ['crm', 'crm-v2'],
  ['old', 'new'],
])(
  'after the consumer %s became %s, calls from another process reach the new one',
  async (old, consumer) => {
    const before = await connectedAnew();
    await before.subscribe('crm', () => {}, { topic: 'crm', consumer: old });
    await before.settled();
    await before.close();
    await time.advance(1_000);

    const [worker, operator] = [await connected(), await connected()];
    let attempts = 0;
    await worker.subscribe(
      'crm',
      ({ stream }) => {
        if (!stream && ++attempts === 1) throw new Error('the CRM is down');
      },
      { topic: 'crm', consumer, retry },
    );
    await worker.publish('crm', [
      { key: 'order', json: {} },
      { key: 'step', stream: 's', json: {} },
    ]);
    await worker.settled();

    expect(await operator.streams.status('crm', 's')).toMatchObject({ consumer, last: 1 });
    expect(await operator.retryNow('crm', 'order')).toMatchObject({ outcome: 'requested' });
    await until('the second attempt', () => attempts === 2);
  },
);
