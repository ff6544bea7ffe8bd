import { expect, test } from 'vitest';
import type { SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import { fetchPage, pageSaying } from '../../support/clients/plain-page.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';
import { leaveToRelay } from '../support/console-fixtures.ts';

const { connected, connectedAnew, emulator } = connections();
const stream = 'order-17';

/** Starts a consumer that fails the messages listed in `failing`, and opens its stream's page. */
async function started(
  { fifo, retry }: Pick<SubscribeOptions, 'fifo' | 'retry'> = {},
  { relay = true, isDiverted = false } = {},
) {
  const ptk = await connectedAnew({ relay });
  const lane = isDiverted
    ? { onPoison: { divert: { publisher: pubsubPublisher(ptk.pubsub), topic: 'lane' } } }
    : {};
  const [handled, failing] = [[] as string[], new Set<string>()];
  const handle = async (message: { text(): string }) => {
    if (failing.has(message.text())) throw new Error('not yet');
    handled.push(message.text());
  };
  await ptk.subscribe('billing', handle, {
    topic: 'orders',
    retry,
    fifo: { holdMs: 0, ...fifo, ...lane },
    pull: { sweepEveryMs: 1_000 },
  });
  const { url, lines } = await startConsole({ emulator: emulator(), project: ptk.projectId });
  const address = `${url}stream?stream=${stream}&consumer=billing`;
  let page = await fetchPage(address);
  const press = async (form: Readonly<Record<string, string>>) => (await page.submit(form)).outcome;
  return {
    ptk,
    handled,
    failing,
    lines,
    publish: (...numbers: readonly number[]) => publish(ptk, numbers),
    async says(text: string) {
      page = await pageSaying(address, text);
      expect(page.texts('section', 'why')).toEqual([expect.stringContaining(text)]);
    },
    /** The fields that a button's form submits. `press` submits them, even if they are stale. */
    formOf: (label: string) => page.formOf(label),
    press,
    click: (label: string) => press(page.formOf(label)),
  };
}

async function publish(ptk: Toolkit, numbers: readonly number[]): Promise<void> {
  for (const number of numbers)
    await ptk.publish('orders', { stream, key: `${number}`, text: `${number}` });
}

test('a button on a stale page changes nothing once the stream has advanced', async () => {
  const { publish, failing, handled, says, click, formOf, press, lines } = await started({
    retry: { attempts: 1 },
  });
  failing.add('2');
  await publish(1, 2, 3);
  await says('Sequence number 2 failed');
  await says('1 message is parked behind it');
  const [retry, skip] = [formOf('Retry message 2'), formOf('Skip message 2')];
  failing.clear();
  await click('Retry message 2');
  await says('Every message of the stream is done.');

  expect(await press(skip)).toBe(
    'Nothing was left to do. The stream is done up to sequence number 3.',
  );
  expect(await press(retry)).toBe(
    'Nothing was left to do. The stream is done up to sequence number 3.',
  );
  expect(handled).toEqual(['1', '2', '3']);
  expect(lines.map(({ outcome }) => outcome)).toEqual(['done', 'nothing', 'nothing']);
});

test('skip is refused if the missing message has arrived since the page was loaded', async () => {
  const { ptk, publish, failing, says, formOf, press } = await started({
    fifo: { onPoison: 'retry' },
  });
  await publish(1, 2);
  await says('Every message of the stream is done.');
  failing.add('3');
  await publish(3);
  await says('Sequence number 3 failed');
  // The skip form as the page showed it before message 3 arrived.
  const form = { ...formOf('Replay'), action: 'fifo.skip', number: '3', version: '1.0' };
  expect(await press(form)).toContain(
    'Nothing was changed: the stream has changed since the page was loaded.',
  );
  failing.clear();
  await says('Every message of the stream is done.');
  expect((await ptk.streams.status('billing', stream)).skipped).toBe(0);
});

test('the first message of a stream can be skipped before the consumer has a cursor', async () => {
  const { ptk, publish, says, click, formOf, press, handled } = await started({}, { relay: false });
  const first = { stream, key: '1', text: '1' };
  await leaveToRelay(ptk, 'orders', first);
  await storeOf(ptk).change('ptk-outbox', { state: 'dead', nextAttemptAt: null });
  await publish(2, 3);
  await says('Sequence number 1 was refused by its topic');
  const form = formOf('Skip message 1');
  await click('Skip message 1');
  await says('has passed messages that were skipped or discarded.');
  expect(await press(form)).toBe(
    'Nothing was left to do. The stream is done up to sequence number 3.',
  );
  expect(handled).toEqual(['2', '3']);
});

test('a skip is refused while a replay is still rewinding the stream', async () => {
  const { ptk, publish, failing, says, click } = await started({ retry: { attempts: 1 } });
  failing.add('2');
  await publish(1, 2);
  await says('Sequence number 2 failed');
  const cursors = storedIn(ptk, 'cursors');
  const [cursor] = await cursors.records();
  await cursors.update({
    replay: { atMs: 1, last: 1, isFinal: false },
    rewind: { epoch: cursor?.epoch, round: 0, last: 2, skipped: [] },
  });
  await says('Sequence number 2 failed');
  expect(await click('Skip message 2')).toMatch(
    /^Nothing was changed: a replay is still rewinding .* before sequence number 2/,
  );
});

test('clicking Replay twice starts only one replay', async () => {
  const { ptk, publish, says, formOf, press } = await started();
  await publish(1, 2, 3);
  await says('Every message of the stream is done.');
  const form = { ...formOf('Replay'), number: '2' };
  expect(await press(form)).toContain('Messages from sequence number 2 on run again');
  expect(await press(form)).toContain('Nothing was left to do.');
  expect(await ptk.streams.status('billing', stream)).toMatchObject({ last: 1, round: 1 });
});

test('Reset moves a blocked stream to its publisher’s recreated counter', async () => {
  const { ptk, publish, says, click, handled } = await started({ fifo: { onNewEpoch: 'block' } });
  await publish(1, 2);
  await says('Every message of the stream is done.');
  await storedIn(ptk, 'streams').clear();
  await storedIn(ptk, 'outbox').clear();
  // Uses a new publisher, which has not cached the stream's deleted sequence counter.
  const anew = await connected({ projectId: ptk.projectId });
  await anew.publish('orders', { stream, key: 'again', text: 'again' });
  await says('counter was recreated');
  await click('Reset to the new counter');
  await says('Every message of the stream is done.');
  expect(handled).toEqual(['1', '2', 'again']);
});

test('Resume returns a diverted stream to its original handler', async () => {
  const { ptk, publish, failing, says, click, handled, lines } = await started(
    { retry: { attempts: 1 } },
    { isDiverted: true },
  );
  await ptk.pubsub.createTopic('lane');
  failing.add('2');
  await publish(1, 2, 3);
  // A click is refused while message 3 is still being diverted to the topic `lane`.
  await ptk.settled();
  await says('diverted to topic lane from sequence number 2 on.');
  await click('Resume the stream');
  await says('Every message of the stream is done.');
  await publish(4);
  await expect.poll(() => handled).toEqual(['1', '4']);
  expect(lines).toHaveLength(1);
});
