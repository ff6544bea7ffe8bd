import { expect, test } from 'vitest';
import { deadLetter } from '../../../../src/entry/index.ts';
import { postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { rows, views } from '../support/postgres-migrations.ts';

const { begin } = postgresConnections();
const hourMs = 3_600_000;
const date = expect.any(Date);

test('the views show streams, retries, delayed messages and dead letters, and no payload', async () => {
  const { ptk, schema } = await begin({ connect: { errorDetails: true } });
  const fail = () => {
    throw Object.assign(new TypeError('secret'), { code: 'E_DOWN' });
  };
  const error = { error_name: 'TypeError', error_code: 'E_DOWN' };
  const content = { text: 'secret', attributes: { note: 'secret\0' } };
  const stream = 'order_1.é~';
  await ptk.subscribe('orders', ({ key }) => key === 'first' || fail(), { retry: { attempts: 1 } });
  await ptk.subscribe('mails', fail, { retry: { minMs: hourMs, maxMs: hourMs } });
  await ptk.subscribe('refunds', () => deadLetter('invalid', 'secret'));
  for (const key of ['first', 'second']) await ptk.publish('orders', { key, stream, ...content });
  await ptk.publish('mails', { key: 'mail', ...content });
  await ptk.publish('refunds', { key: 'refund', ...content });
  await ptk.publish('mails', { key: 'later', id: 'reminder', delayMs: hourMs, ...content });

  const shown = (view: string) => expect.poll(() => rows(`select * from ${schema}.${view}`));
  await shown('cursors_view').toMatchObject([{ blocked_at: date }]);
  await ptk.publish('orders', { key: 'third', stream, ...content });
  await shown('streams_view').toMatchObject([
    { stream, topic: expect.stringContaining('orders'), last_sequence: '3', updated_at: date },
  ]);
  await shown('cursors_view').toMatchObject([
    { consumer: 'orders', stream, last_sequence: '1', blocked_reason: 'attempts', ...error },
  ]);
  await shown('cursors_view').toMatchObject([{ parked: '2' }]);
  await shown('retries_view').toMatchObject([
    { subscription: 'mails', key: 'mail', attempts: '1', next_attempt_at: date, ...error },
  ]);
  await shown('delays_view').toMatchObject([
    { id: 'reminder', key: 'later', state: 'pending', due_at: date, recurrence: null },
  ]);
  await shown('dead_letters_view').toMatchObject([
    { state: 'dead', consumer: 'refunds', key: 'refund', stream: null, dead_at: date },
  ]);
  for (const view of views)
    expect(JSON.stringify(await rows(`select * from ${schema}.${view}`))).not.toContain('secret');
});
