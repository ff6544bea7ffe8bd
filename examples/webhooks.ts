import { createHmac, timingSafeEqual } from 'node:crypto';
import type { PoolClient } from 'pg';
import type { Toolkit } from 'pubsub-toolkit';
import { z } from 'zod';

// Accept only values that fit into a key, a stream's name and your table.
const Name = z.string().regex(/^[!-~]{1,200}$/);

// Parsing removes all other fields, such as the provider's count of delivery attempts.
const AccountEvent = z.object({ id: Name, account: Name, version: z.int(), status: Name });

const eventsOf = (ptk: Toolkit<PoolClient>) =>
  ptk.topic('account-events', {
    schema: AccountEvent,
    key: (event) => event.id,
    stream: (event) => event.account,
  });

function isSigned(body: Buffer, signature: string, secret: string) {
  const expected = createHmac('sha256', secret).update(body).digest();
  const given = Buffer.from(signature, 'hex');
  return given.length === expected.length && timingSafeEqual(given, expected);
}

function parse(body: Buffer) {
  try {
    return AccountEvent.parse(JSON.parse(body.toString()));
  } catch (error) {
    console.error('invalid webhook:', error);
    return undefined;
  }
}

export async function acceptWebhook(ptk: Toolkit<PoolClient>, secret: string, request: Request) {
  const body = Buffer.from(await request.arrayBuffer());
  const signature = request.headers.get('x-signature') ?? '';
  if (!isSigned(body, signature, secret)) return new Response(null, { status: 401 });
  const event = parse(body);
  if (!event) return new Response(null, { status: 400 });
  // If this call throws, the framework responds with 500, and the provider sends the event again.
  await eventsOf(ptk).publish(event);
  return new Response(null, { status: 204 });
}

// The condition on `version` ignores an event that arrives after a newer event.
const saveAccount = `INSERT INTO accounts (id, version, status) VALUES ($1, $2, $3)
  ON CONFLICT (id) DO UPDATE SET version = $2, status = $3 WHERE accounts.version < $2`;

export const saveAccounts = (ptk: Toolkit<PoolClient>) =>
  eventsOf(ptk).subscribe(
    'accounts',
    async ({ value }, { transaction }) => {
      await transaction.query(saveAccount, [value.account, value.version, value.status]);
    },
    { transaction: true },
  );
