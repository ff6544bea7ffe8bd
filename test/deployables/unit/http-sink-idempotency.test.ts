import { describe, expect, test } from 'vitest';
import { createSink } from '../../../functions/sink.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { guardedApp, serve } from '../../support/servers/express-app.ts';
import { gate } from '../../support/time/manual-system.ts';

/**
 * A service behind the middleware for the `Idempotency-Key` header, and a sink that posts to it.
 */
async function service(key = 'k') {
  const app = guardedApp();
  const begun = gate();
  const hold = gate();
  let runs = 0;
  const attempts: number[] = [];
  app.post('/', async ({ body }, response) => {
    runs += 1;
    attempts.push(body.deliveryAttempt);
    begun.open();
    await hold.opened;
    response.status(201).json({});
  });
  const { url } = await serve(app);
  const sinkOf = (keyForm?: string) => createSink(url, { publish: async () => [] }, '.', keyForm);
  const [sink, quoting] = [await sinkOf(), await sinkOf('quoted')];
  const post = (deliveryAttempt: number, signal = new AbortController().signal, isQuoted = false) =>
    (isQuoted ? quoting : sink)(testMessage({ data: 'x', deliveryAttempt }), {
      signal,
      idempotencyKey: key,
    });
  return { post, sink, begun, hold, attempts, runs: () => runs };
}

describe('an HTTP sink whose service supports Idempotency-Key', () => {
  test('retries after a lost response, and the service runs once', async () => {
    const { post, begun, hold, attempts } = await service();
    const lost = new AbortController();
    const first = post(1, lost.signal);
    await begun.opened;
    lost.abort();
    await expect(first).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
    await expect(post(2)).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
    hold.open();
    await expect.poll(() => post(3).then(() => 'handled', String)).toBe('handled');
    expect(attempts).toEqual([1]);
  });

  test('deduplicates a republished message with a new id and trace attributes', async () => {
    const { sink, hold, runs } = await service();
    hold.open();
    const context = { signal: new AbortController().signal, idempotencyKey: 'k' };
    const sent = (messageId: string, data: string) =>
      sink(
        testMessage({
          messageId,
          data,
          attributes: { trace: messageId },
          publishTimeMs: Number(messageId),
          deliveryAttempt: 1,
        }),
        context,
      );
    await sent('1', 'x');
    await sent('2', 'x');
    expect(runs()).toBe(1);
    await expect(sent('3', 'y')).rejects.toMatchObject({ code: 'REFUSED' });
  });

  test.each([
    [255, 'k'.repeat(255)],
    [256, 'k'.repeat(256)],
    [500, 'ö'.repeat(500)],
  ])('deduplicates with a key of %i characters', async (_, key) => {
    const { post, hold, runs } = await service(key);
    hold.open();
    await post(1);
    await post(1);
    expect(runs()).toBe(1);
  });

  test.each(['order-17', '17', 'a "quoted" \\ key', 'ö; 😀, \t', 'k'.repeat(255), 'k'.repeat(256)])(
    'treats the key %j as the same, quoted or not',
    async (key) => {
      const { post, hold, runs } = await service(key);
      hold.open();
      await post(1);
      await post(2, undefined, true);
      expect(runs()).toBe(1);
    },
  );
});
