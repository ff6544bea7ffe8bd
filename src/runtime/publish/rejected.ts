import { logIdsOf } from '../../shared/core/message.ts';
import { recordDeadLetter } from '../../shared/failures/dead-letters/record.ts';
import type { KeepRejected } from '../../shared/outbox/rejected.ts';
import type { RuntimeContext } from '../context/context.ts';
import { letterStorePartsOf } from '../context/dead-letters.ts';

/** Stores rejected outbox entries as dead letters without a consumer, in their own database. */
export const keepRejectedOf =
  (context: RuntimeContext): KeepRejected =>
  async (message, detail) => {
    const { config, log, meter } = context;
    const { records } = await context.store();
    const isNew = await recordDeadLetter(
      { ...(await letterStorePartsOf(context)), records },
      { consumer: '', subscription: '' },
      message,
      { kind: 'deadLetter', reason: 'refused', detail },
      { keepMs: config.deadLetters.keepMs, topic: '' },
    );
    if (!isNew) return;
    meter.record('ptk.dead_letters', { consumer: '', reason: 'refused' });
    log.warn(logIdsOf(message), 'rejected outbox entry stored as a dead letter');
  };
