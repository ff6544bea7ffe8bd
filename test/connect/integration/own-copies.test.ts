import { expect, test } from 'vitest';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();
const day = 86_400_000;

test('a handler may delay its own key again only until after that key is forgotten', async () => {
  const ptk = await connectedAnew();
  const results: string[] = [];
  await ptk.subscribe('renewals', async ({ key }) => {
    for (const delayMs of [day, 60 * day])
      results.push(
        await ptk.publish('renewals', { key, text: '', delayMs }).then(() => 'delayed', String),
      );
  });
  await ptk.publish('renewals', { key: 'plan-4', text: '' });
  await ptk.settled();
  expect(results).toEqual([expect.stringContaining('delays its own message'), 'delayed']);
});
