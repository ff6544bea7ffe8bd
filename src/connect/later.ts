import type { IncomingMessage } from 'node:http';
import type { Transaction } from '@google-cloud/firestore';
import { createTaskCalls, type TaskAnswer, type TaskCall } from '../runtime/task-calls.ts';
import { calendar } from '../shared/calendar.ts';
import type { RunningWork } from '../shared/core/due-work.ts';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import { createDelays, type Delays } from '../shared/delay/client.ts';
import { delayOptions } from '../shared/delay/options.ts';
import { createRelease } from '../shared/delay/release.ts';
import type { ReleaseTarget } from '../shared/delay/tasks.ts';
import { createDelaysWithin, type DelaysWithin } from '../shared/delay/transactional.ts';
import { firestoreDelayLedger } from '../shared/firestore/delays.ts';
import { firestorePayloadStore } from '../shared/firestore/payloads.ts';
import { firestoreDelayTransactions } from '../shared/firestore/task-marks.ts';
import { codeOf, grpcCode } from '../shared/google/grpc.ts';
import { cloudTasksScheduler } from '../shared/google/tasks.ts';
import { cloudTasksClient } from '../shared/google/tasks-client.ts';
import type { Toolkit } from './connect.ts';
import { deadLettersOf } from './dead-letters.ts';
import { serveReleases } from './emulator-release.ts';
import { queuesOf, releasedQueuesOf, releaseTargetOf } from './queues.ts';
import type { Base } from './toolkit.ts';

/** Everything about delayed messages. */
export type Later = {
  readonly within: DelaysWithin<Transaction>;
  readonly delays: Delays;
  readonly release: Toolkit['release'];
  close(): Promise<void>;
};

/** Larger than any task. */
const mostBodyBytes = 2_000_000;

/**
 * Opens what delays messages: queues, the ledger, and on an emulator a server on loopback that releases them.
 * @throws INVALID_SETTINGS, NOT_FOUND
 */
export async function openLater(base: Base): Promise<Later> {
  const { system, log, publisher, prefix, settings, emulators, projectId, isEmulated } = base;
  if (isEmulated && !emulators.tasks)
    throw invalid('Pub/Sub is an emulator and Cloud Tasks is not, so nothing can be delayed: set CLOUD_TASKS_EMULATOR_HOST');
  const queues = requiredQueues(base);
  const release = releaseTargetOf(base);
  const db = base.firestore();
  const client = cloudTasksClient(projectId, emulators.tasks);
  const schedulerFor = (target: ReleaseTarget) => cloudTasksScheduler({ client, release: target, system });
  await Promise.all(queues.map((queue) => checkQueue(base, client, queue)));

  const parts = {
    publisher,
    finalTopic: settings.FINAL_TOPIC,
    targets: 'any' as const,
    scheduler: schedulerFor(release),
    queues,
    ledger: firestoreDelayLedger(db, system.clock, prefix),
    payloads: firestorePayloadStore(db, system.clock, prefix),
    calendar,
    system,
    log,
    ...(base.meter && { meter: base.meter }),
    deadLetters: deadLettersOf(base),
  };
  const within = createDelaysWithin({
    ...parts,
    transactions: firestoreDelayTransactions(db, system.clock, prefix),
    release,
    schedulerFor,
    storeTimeoutMs: delayOptions.storeTimeoutMs.default,
  });
  const answer = createTaskCalls({
    ...parts,
    release: createRelease({ ...parts, store: base.dedupStore() }),
    queues: releasedQueuesOf(base),
    verify: await verifierOf(base, release),
  });
  const taskMaking: RunningWork | undefined = base.relays ? within.startTaskMaking() : undefined;
  const answerOver: Toolkit['release'] = async (request, response) => {
    const { status, text = '' } = await answerTo(answer, request);
    response.writeHead(status, { 'content-type': 'text/plain' }).end(text);
  };
  const server = isEmulated ? await serveReleases(base, answerOver) : undefined;
  return {
    within,
    delays: createDelays(parts),
    release: answerOver,
    async close() {
      await Promise.all([taskMaking?.stop(), server?.close()]);
      await client.close();
    },
  };
}

/** @throws INVALID_SETTINGS */
function requiredQueues(base: Base): readonly string[] {
  const named = queuesOf(base);
  if (named.length > 0) return named;
  throw invalid('a delayed message needs a queue of Cloud Tasks: give connect queues, or set TASK_QUEUES (`terraform output task_queues`)');
}

/** @throws NOT_FOUND */
async function checkQueue({ mayCreate, projectId }: Base, client: ReturnType<typeof cloudTasksClient>, name: string): Promise<void> {
  const [, parent = '', location = '', id = ''] = /^(projects\/[^/]+\/locations\/([^/]+))\/queues\/([^/]+)$/.exec(name) ?? [];
  if (id === '') throw invalid(`the queue is ${JSON.stringify(name)}; it must be a full name, projects/P/locations/L/queues/Q`);
  try {
    await client.getQueue({ name });
  } catch (error) {
    // Whoever may only make tasks cannot look.
    if (codeOf(error) !== grpcCode.notFound) return;
    if (!mayCreate)
      throw new ToolkitError(
        'NOT_FOUND',
        `queue ${name} is not there. \`gcloud tasks queues create ${id} --location=${location} --project=${projectId}\` makes it`,
      );
    await client.createQueue({ parent, queue: { name } }).catch((failure: unknown) => {
      if (codeOf(failure) !== grpcCode.alreadyExists)
        throw new ToolkitError('SERVICE_UNAVAILABLE', `queue ${name} cannot be made: ${textOf(failure)}`, failure);
    });
  }
}

/** Who may call `release`: on an emulator any task, on App Engine those with its own header, which outsiders cannot send, and elsewhere those with a token. */
async function verifierOf({ isEmulated, environment }: Base, release: ReleaseTarget) {
  if (isEmulated || (!('url' in release) && environment.GAE_SERVICE)) return undefined;
  if (!('url' in release))
    return async () => {
      throw new Error('release outside of App Engine needs to know who may call it: give connect release: { url, account }');
    };
  const { oidcVerifier } = await import('../shared/google/oidc.ts');
  return oidcVerifier({ audience: release.url, account: release.account });
}

/** Takes a request of Node's `http`, or of Express, which may have read its body. */
async function answerTo(answer: (call: TaskCall) => Promise<TaskAnswer>, request: Parameters<Toolkit['release']>[0]): Promise<TaskAnswer> {
  if (request.method !== 'POST') return { status: 405, text: 'only POST is answered' };
  const body = request.body ?? (await bodyOf(request));
  return body === undefined ? { status: 413, text: 'no task is so large' } : answer({ headers: request.headers, body });
}

async function bodyOf(request: IncomingMessage): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > mostBodyBytes) return undefined;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}
