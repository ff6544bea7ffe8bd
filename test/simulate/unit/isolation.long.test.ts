/** @module-tag git-history */
import { describe, expect, test } from 'vitest';
import { promises } from '../../../tools/simulate/scenarios/isolation/guarantees.ts';
import { checkHealthyWaits } from '../../../tools/simulate/scenarios/isolation/healthy-waits.ts';
import {
  checkHeldMessages,
  checkStreamEnds,
} from '../../../tools/simulate/scenarios/isolation/held-messages.ts';
import { checkNewWorkers } from '../../../tools/simulate/scenarios/isolation/idle-workers.ts';
import { checkLongRuns } from '../../../tools/simulate/scenarios/isolation/long-runs.ts';
import { simulate } from '../../../tools/simulate/scenarios/isolation/run.ts';
import { checkUnseenDeadLetters } from '../../../tools/simulate/scenarios/isolation/unseen-dead-letters.ts';
import {
  killBeforeBatch,
  killsBehindOrderingKey,
  longJobs,
  longJobsInStream,
  oneSlotAndLongBacklog,
  oneSlotAndQuickHandler,
  replacementsInOutage,
  retriesOnOneConnection,
  storedEarlyMessages,
  workerAddedToBacklog,
} from '../support/isolation-plans.ts';

const deadLetter = [
  'makes a dead letter that no handler was given',
  checkUnseenDeadLetters,
] as const;
const longWait = ['lets a healthy message wait too long', checkHealthyWaits] as const;
const idleWorker = ['leaves the new worker idle', checkNewWorkers] as const;

describe.for([
  ['kills behind an ordering key', killsBehindOrderingKey, deadLetter],
  ['a kill before a batch is full', killBeforeBatch, deadLetter],
  ['replaced workers in a database outage', replacementsInOutage, deadLetter],
  ['one slot and a quick handler', oneSlotAndQuickHandler, longWait],
  ['one slot and a long backlog', oneSlotAndLongBacklog, longWait],
  ['hanging retries on one connection', retriesOnOneConnection, longWait],
  ['early messages that were stored in an outage', storedEarlyMessages, deadLetter],
  ['a worker that is added to a backlog', workerAddedToBacklog, idleWorker],
] as const)('with %s', ([, plan, [fault, checkFault]]) => {
  test('every guarantee of isolation holds', async () => {
    const outcome = await simulate(plan);
    expect(promises.flatMap(({ check }) => check(outcome).broken)).toEqual([]);
  });

  // If this test fails, a change to the simulator means that the plan no longer triggers the old
  // bug.
  test(`version 0.6.0 ${fault}`, async () => {
    const outcome = await simulate({ ...plan, earlier: { release: '0.6.0', untilMs: Infinity } });
    expect(checkFault(outcome).broken).not.toEqual([]);
  });
});

describe.for([
  ['plain messages', longJobs, [checkHeldMessages, checkStreamEnds, checkLongRuns]],
  ['a stream', longJobsInStream, [checkStreamEnds, checkLongRuns]],
] as const)('with handlers that run for hours on %s', ([, plan, checks]) => {
  test('every guarantee of isolation holds', async () => {
    const outcome = await simulate(plan);
    expect(promises.flatMap(({ check }) => check(outcome).broken)).toEqual([]);
  });

  test('version 0.7.0 aborts a handler and loses deliveries', async () => {
    const outcome = await simulate({ ...plan, earlier: { release: '0.7.0', untilMs: Infinity } });
    for (const check of checks) expect(check(outcome).broken).not.toEqual([]);
  });
});
