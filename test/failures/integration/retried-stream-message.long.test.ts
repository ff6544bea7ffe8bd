import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { maxStarts } from '../../../src/shared/failures/dead-letters/decide.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { acceptNew } from '../support/redrive-command.ts';
import { minute, replayIncidents } from '../support/replay-incident.ts';

const { time, environment, afterIncident } = replayIncidents();
const stream = { stream: 's' };

async function report(key: string, ...flags: string[]) {
  const lines: string[] = [];
  await runCli(['message', key, ...flags], environment(), (line) => void lines.push(line));
  return lines.join('');
}

/** The cause in each history that `message KEY` shows. */
const causes = async (key = 'b') =>
  [...(await report(key, '--json')).matchAll(/"cause": ?"([\w-]+)"/g)].map(([, cause]) => cause);

const recordId = dedupIdOf({ consumer: 'mirror', key: 'b' });

test('a failed retry is part of the history of its stream message, until a replay handles the message', async () => {
  const { failing, replay, retry } = await afterIncident(stream);
  failing.add('b');
  await retry();
  expect(await causes()).toEqual(['dead-letter']);
  failing.clear();
  await replay();
  expect(await causes()).toEqual(['done']);
});

test('a message that is discarded after a failed retry is not called dead', async () => {
  const { ptk, failing, retry } = await afterIncident(stream);
  failing.add('b');
  await retry();
  await ptk.deadLetters.discard({ key: 'b' });
  expect(await causes()).toEqual(['discarded']);
});

test('a message whose retry succeeds after a failed replay is done', async () => {
  const { refused, handled, replay, retry } = await afterIncident(stream);
  refused.add('b');
  await replay();
  refused.clear();
  await retry();
  expect([handled.join(''), await causes()]).toEqual(['acb', ['done']]);
});

test('a handled message that fails in a replay and is discarded is not called dead', async () => {
  const { ptk, refused, replay } = await afterIncident(stream);
  refused.add('a');
  await replay();
  await ptk.deadLetters.discard({ key: 'a' });
  expect(await causes('a')).toEqual(['discarded']);
});

test('the former sequence number of a redriven message is not done while the message runs', async () => {
  const { ptk, failing, wait } = await afterIncident(stream);
  failing.add('b');
  await acceptNew(environment(), 'dead-letters', '--topic', 'events');
  await wait();
  await storedIn(ptk, 'dedup').update({ state: 'running' }, recordId);
  expect(await causes()).toEqual(['redriven', 'handler-failed']);
});

test('the record of a crashed retry is not reported after a replay has handled the message', async () => {
  const { ptk, handled, wait, replay, retry, saveLetters, open } = await afterIncident(stream);
  const reopen = await saveLetters();
  await replay();
  await reopen();
  // The record that a worker leaves if it dies during a retry before the replay.
  await storedIn(ptk, 'dedup').update({ state: 'running', seqRef: null, givenUp: null }, recordId);
  await retry();
  await wait(2 * minute);
  expect([handled.join(''), await open(), await causes()]).toEqual(['abc', 0, ['done']]);
});

test('a message is still done after a later replay that does not cover it', async () => {
  const { wait, publish, replay } = await afterIncident(stream);
  await replay();
  await wait(2 * minute);
  const fromMs = time.nowMs();
  await publish('d');
  await replay(fromMs);
  expect(await causes()).toEqual(['done']);
});

test('`message KEY` says so if it has not searched all replays of a stream', async () => {
  const { ptk, replay } = await afterIncident(stream);
  await replay();
  const isIncompleteIn = async (round: number) => {
    await storedIn(ptk, 'cursors').update({ round });
    return (await report('b')).includes('only the last 5 replays');
  };
  expect([await isIncompleteIn(5), await isIncompleteIn(6)]).toEqual([false, true]);
});

test('a retry that has crashed too often is a dead letter again, and not a running message', async () => {
  const { ptk, handled, wait, open } = await afterIncident({});
  await ptk.subscriptions.pause('mirror');
  await wait(15_000);
  await ptk.deadLetters.retry({ consumer: 'mirror' });
  // The records that a worker leaves if it dies during the last start of a retry.
  await storedIn(ptk, 'dedup').update({ state: 'running', givenUp: null, leaseMs: 500 }, recordId);
  await storedIn(ptk, 'dead-letters').update({ starts: maxStarts });
  await ptk.subscriptions.resume('mirror');
  await wait(2 * minute);
  expect([handled, await open()]).toEqual([[], 1]);
  await ptk.deadLetters.discard({ key: 'b' });
  expect(await causes()).toEqual(['discarded']);
});

test('a correction without a stream keeps its own history', async () => {
  const { ptk, wait } = await afterIncident(stream);
  await ptk.publish('events', { key: 'b', text: 'corrected' });
  await wait(1_000);
  expect(await causes()).toEqual(['dead-letter', 'done']);
});

test('a replay of later messages does not repeat the external effects of a crashed retry', async () => {
  const { ptk, handled, wait, publish, replay, retry, open } = await afterIncident(stream, {
    effects: 'external',
  });
  await storedIn(ptk, 'dedup').update(
    { state: 'running', seqRef: null, givenUp: null, leaseMs: 1 },
    recordId,
  );
  const fromMs = time.nowMs();
  await wait(1_000);
  await publish('d');
  await replay(fromMs);
  await retry();
  expect([handled.join(''), await open()]).toEqual(['dd', 1]);
});
