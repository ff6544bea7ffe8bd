import { type ConnectOptions, connect, type Toolkit } from '../../../src/entry/index.ts';
import type { Deployment } from '../case.ts';
import { openJournal } from '../journal.ts';
import { openDatabase } from './databases.ts';
import { createHold } from './hold.ts';
import { openPubSub } from './pubsub.ts';
import { createSteps } from './steps.ts';
import { clock } from './time.ts';

export type Application = Awaited<ReturnType<typeof openApplication>>;

/** Sets up one test case in one worker: a toolkit instance with its own clients. */
export async function openApplication(deployment: Deployment, worker: string, poolSize: number) {
  const { id: projectId, scenario } = deployment;
  const journal = openJournal(deployment.journalPath);
  const steps = createSteps(journal, worker);
  const database = await openDatabase({ ...deployment, worker, steps, journal, poolSize });
  const { pubsub, expectDeliveries } = openPubSub(deployment, steps);
  const log = (fields: object, text: string) =>
    journal.write({
      is: 'log',
      worker,
      atMs: clock.nowMs(),
      text: `${text} ${JSON.stringify(fields)}`,
    });
  // Handlers and publishers only pass transactions on to `database`, which knows their type.
  const ptk = (await connect({
    ...(database.connectOptions as ConnectOptions),
    projectId,
    pubsub,
    numbering: scenario.numbering,
    log: { debug() {}, info() {}, warn: log, error: log },
  })) as Toolkit<unknown>;
  const closing = new AbortController();

  async function close(): Promise<void> {
    closing.abort();
    await ptk.close();
    await Promise.all([pubsub.close(), database.close()]);
    journal.write({ is: 'closed', worker });
  }

  return {
    ...deployment,
    worker,
    ptk,
    database,
    journal,
    steps,
    hold: createHold({ database, journal, steps, worker }),
    log,
    expectDeliveries,
    closing: closing.signal,
    close,
  };
}
