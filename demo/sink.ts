import type { Context } from '../src/shared/core/delivery.ts';
import { attribute, type Message } from '../src/shared/core/message.ts';
import { dueAttribute } from './input.ts';
import { demoDatabase } from './open-database.ts';

const database = await demoDatabase(process.env);

/**
 * The demo's final handler: each run adds one effect, in the transaction that records the message
 * where there is one.
 */
export default async function recordEffect(
  { attributes }: Message,
  context: Context & { transaction?: unknown },
): Promise<void> {
  const dueAt = attributes[dueAttribute];
  const effect = {
    key: attributes[attribute.key] ?? '',
    stream: attributes[attribute.stream] ?? '',
    seq: Number(attributes[attribute.sequence] ?? 0),
    dueMs: dueAt === undefined ? 0 : Date.parse(dueAt),
  };
  await database.record(effect, context.transaction);
}
