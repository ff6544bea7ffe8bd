import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { Receiver, Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { createBulkCommands } from '../../../src/operator/streams/blocked-streams.ts';
import { lazy } from '../../../src/shared/core/lazy.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { connections } from '../../support/setups/connected.ts';
import { patientSystem } from '../../support/time/patient-system.ts';

const minute = 60_000;
// Starts five hours in the past. On Postgres, a command uses the real time, and must not find that
// the service's registration has expired.
const time = manualTime(Date.now() - 5 * 60 * minute);
const { connectedAnew, connected, environment, tasks } = connections({ time });

/**
 * Resumes all blocked streams like a command that is killed halfway: it updates the database, but
 * redelivers no message and wakes no service.
 */
async function resumeAndDie(ptk: Toolkit): Promise<void> {
  const { store } = storeOf(ptk, time);
  const commands = createBulkCommands({
    store: lazy(async () => store),
    system: { ...patientSystem, clock: { ...patientSystem.clock, nowMs: () => time.nowMs() } },
    log: silentLog,
    deadLettersOf: keptDeadLetters,
    newRedeliver: () => async () => {},
    wakePushServices: async () => {},
  });
  expect(await commands.run(await commands.plan('resume', {}))).toMatchObject({ changed: 1 });
}

/**
 * Sets up a push service that has its own task queue and has scaled to zero. One of its streams was
 * unblocked by a `resume` command that died before it woke the service.
 */
async function afterKilledResume() {
  const { projectId } = await connectedAnew({ cpu: 'requests', relay: false });
  const queue = `projects/${projectId}/locations/local/queues/crm`;
  const ptk = await connected({ cpu: 'requests', queues: [queue] });
  let instance: Promise<Receiver> | undefined;
  const pushEndpoint = await served((request, response) => {
    instance ??= ptk.receive('crm', handle, { retry: { attempts: 1, minMs: 0 } });
    void instance.then(({ listener }) => listener(request, response));
  });
  const [topic] = await ptk.pubsub.createTopic('crm');
  await topic.createSubscription('crm', { pushConfig: { pushEndpoint }, ackDeadlineSeconds: 60 });
  let isDown = true;
  const handled: string[] = [];
  const handle = (message: { text(): string }) => {
    if (isDown) throw new Error('down');
    handled.push(message.text());
  };
  for (const text of ['1', '2']) await ptk.publish('crm', { stream: 's', text });
  // Lets all the tasks run that were scheduled to wake the service for its waiting messages.
  await time.advance(60 * minute);
  await (await instance)?.close();
  instance = undefined;
  isDown = false;
  await resumeAndDie(ptk);
  await time.advance(10 * minute);
  expect(handled).toEqual([]);
  return { queue, handled };
}

/** The queues of the tasks that are created during `command`. */
async function queuesUsedBy(command: () => Promise<unknown>): Promise<string[]> {
  const before = new Set(tasks().map(({ name }) => name));
  await command();
  return tasks().flatMap(({ name }) => (before.has(name) ? [] : name.replace(/\/tasks\/.*/, '')));
}

test.for([
  ['its registered queue', false],
  ['the queue that the operator names', true],
] as const)('a repeated resumeAll wakes a push service through %s', async ([, isNamed]) => {
  const { queue, handled } = await afterKilledResume();
  const named = `${queue}-operator`;
  const operator = await connected({ cpu: 'requests', ...(isNamed && { queues: [named] }) });
  expect(await queuesUsedBy(() => operator.streams.resumeAll('crm'))).toEqual([
    isNamed ? named : queue,
  ]);
  await time.advance(2_000);
  expect(handled).toEqual(['1', '2']);
});

test('a repeated `streams resume --all` wakes a push service without TASK_QUEUES, but not in a dry run', async () => {
  const { queue, handled } = await afterKilledResume();
  const resume = (...flags: string[]) =>
    queuesUsedBy(() => runCli(['streams', 'resume', '--all', ...flags], environment(), () => {}));
  expect([await resume('--dry-run'), await resume()]).toEqual([[], [queue]]);
  await time.advance(Date.now() - time.nowMs() + minute);
  expect(handled).toEqual(['1', '2']);
});
