import { describe, expect, test } from 'vitest';
import { system } from '../../../src/shared/core/time.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { createIdempotent, type Idempotent } from '../../../src/shared/dedup/idempotent.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { type GuardOptions, guardedApp, serve } from '../../support/servers/express-app.ts';

const envelope = {
  message: { messageId: '1', data: btoa('paid') },
  subscription: 'projects/shop/subscriptions/billing',
};

/** A sink that answers with the given statuses in turn. `keys` has the key of each run. */
async function sink(statuses: number[], options?: GuardOptions) {
  const app = guardedApp(options);
  const keys: string[] = [];
  app.post('/', (_request, response) => {
    keys.push(response.locals.idempotency.idempotencyKey);
    response.status(statuses.shift() ?? 500).send('x'.repeat(100));
  });
  const { post } = await serve(app);
  const send = async (...bodies: object[]) => {
    const answers: number[] = [];
    for (const body of bodies) answers.push((await post('/', 'k', body)).status);
    return answers;
  };
  return { keys, send };
}

const key = '["POST","/",null,"k"]';

describe.each([
  ['with', [1, 2, 3].map((deliveryAttempt) => ({ ...envelope, deliveryAttempt }))],
  ['without', [envelope, envelope, envelope]],
])('a push %s deliveryAttempt', (_, pushes) => {
  test.each([302, 400, 422])('runs again after %i, and not after a success', async (status) => {
    const { send, keys } = await sink([status, 201]);
    expect(await send(...pushes)).toEqual([status, 201, 201]);
    expect(keys).toEqual([key, key]);
  });

  test.each([
    [{ maxBodyBytes: 99 }, 201],
    [{ over: { options: { maxResultBytes: 0 } } }, 204],
  ])('is acked again if its body is not stored: %j', async (options, status) => {
    const { send, keys } = await sink([201], options);
    expect(await send(...pushes)).toEqual([201, status, status]);
    expect(keys).toHaveLength(1);
  });

  test.each(['', null])('whose record holds a refusal (body %j) succeeds once', async (body) => {
    const store = memoryRecordStore<DedupRecord>(system.clock);
    const once = createIdempotent({ consumer: 'shop', store, system, log: silentLog });
    const idempotent: Idempotent = async (under, work, fingerprint) => {
      await once(key, async () => ({ status: 400, headers: {}, body }), fingerprint);
      return once(under, work, fingerprint);
    };
    const { send, keys } = await sink([404, 201], { idempotent });
    expect(await send(...pushes)).toEqual([404, 201, 201]);
    expect(keys).toEqual([key, key]);
  });
});

test('a request that only has the field names of a push keeps its refusal', async () => {
  const { send } = await sink([400, 201]);
  const request = { message: 'Please cancel', subscription: 'pro' };
  expect(await send(request, request)).toEqual([400, 400]);
});

test.each(['text/plain', 'application/octet-stream'])(
  'a push that is read as %s runs again after a refusal',
  async (type) => {
    const app = guardedApp();
    const statuses = [400, 201];
    app.post('/', (_request, response) => void response.sendStatus(statuses.shift() ?? 500));
    const { send } = await serve(app);
    const headers = { 'content-type': type, 'idempotency-key': 'k' };
    const answers: number[] = [];
    for (const deliveryAttempt of [1, 2, 3]) {
      const body = JSON.stringify({ ...envelope, deliveryAttempt });
      answers.push((await send('/', { method: 'POST', headers, body })).status);
    }
    expect(answers).toEqual([400, 201, 201]);
  },
);
