import { expect, test } from 'vitest';
import { planOf } from '../../../src/low-level/retry-plans.ts';
import {
  ack,
  deadLetter,
  nack,
  nackRunningDuplicate,
  nackWithWait,
} from '../../../src/shared/core/delivery.ts';
import { waitFor } from '../../../src/shared/core/wait.ts';
import { decideAction } from '../../../src/shared/execution/decide-action.ts';
import { finish } from '../../../src/shared/execution/finish.ts';

const failed = nack('failed');
const delayed = nackWithWait(waitFor(5_000));
const delivery = { heldBy: 'subscription', isExpiring: false, nowMs: 0 } as const;
const head = { heldBy: 'run', nowMs: 0 } as const;
const backingOff = nackWithWait(waitFor(5_000), 'failed');
const withTicks = { stores: 'delays', inPubSub: { waitMs: 5_000, deliveries: 2 } } as const;

// The string in each case lists the expected action, the ack or nack if storing the message
// succeeds, and the ack or nack if storing it fails.
test.each([
  ['a success', ack('processed'), {}, delivery, 'ack ack ack'],
  ['a failure', failed, {}, delivery, 'nack nack nack'],
  ['a retry delay', delayed, {}, delivery, 'store ack nack'],
  [
    'a retry delay that nothing would run',
    delayed,
    { stores: 'nothing' },
    delivery,
    'nack nack nack',
  ],
  [
    'a retry delay near the end of the retention',
    delayed,
    {},
    { ...delivery, isExpiring: true },
    'store ack deadLetter',
  ],
  [
    'a failure near the end of the retention',
    failed,
    {},
    { ...delivery, isExpiring: true },
    'deadLetter deadLetter deadLetter',
  ],
  [
    'a failed push with an unknown retention',
    failed,
    {},
    { ...delivery, mayExpire: true, isPushed: true },
    'store nack nack',
  ],
  ['the duplicate of a running message', nackRunningDuplicate(), {}, delivery, 'nack nack nack'],
  [
    'such a duplicate if nacks are avoided',
    nackRunningDuplicate(),
    { stores: 'all' },
    delivery,
    'store ack nack',
  ],
  [
    'a delivery during a pause',
    nack('inProgress'),
    { stores: 'nothing' },
    { ...delivery, mustAvoidNack: true },
    'store ack nack',
  ],
  ['a failure with a back-off', backingOff, {}, delivery, 'store ack nack'],
  ['such a failure if only a tick would run it', backingOff, withTicks, delivery, 'nack nack nack'],
  ['a short delay if only a tick would run it', delayed, withTicks, delivery, 'nack nack nack'],
  [
    'such a delay near the end of the retention',
    delayed,
    withTicks,
    { ...delivery, isExpiring: true, isPushed: true },
    'store ack deadLetter',
  ],
  [
    'such a delay with an unknown retention',
    delayed,
    withTicks,
    { ...delivery, mayExpire: true, isPushed: true },
    'store nack nack',
  ],
  ['a longer one', nackWithWait(waitFor(5_001)), withTicks, delivery, 'store ack nack'],
  [
    'a delay that has used many deliveries',
    delayed,
    withTicks,
    { ...delivery, deliveryAttempt: 3 },
    'store ack nack',
  ],
  ['a failure in a low-level stream', failed, { stores: 'nothing' }, head, 'nack nack nack'],
  ['a failure in a stream without a back-off', failed, {}, head, 'park nack nack'],
  ['a failure in a stream', backingOff, {}, head, 'park ack nack'],
  [
    'a failure in a stream that only a tick would run',
    backingOff,
    withTicks,
    head,
    'park nack nack',
  ],
  ['the last failure in a stream', failed, {}, { ...head, blocks: true }, 'block ack nack'],
  [
    'a rejection that blocks its stream',
    deadLetter('conflict'),
    {},
    { ...head, blocks: true },
    'block ack nack',
  ],
  [
    'a stream message whose worker stops',
    nack('inProgress'),
    {},
    { heldBy: 'stream', isExpiring: false, isHandedOver: true },
    'park ack nack',
  ],
] as const)('finishes %s', async (_, verdict, plan, message, expected) => {
  const action = decideAction(
    { ...planOf(undefined, 0), stores: 'failures', ...plan },
    verdict,
    message,
  );
  const kindIf = async (isSaved: boolean) => {
    const save = async () => isSaved;
    return (await finish(action, { store: save, park: save, block: save })).kind;
  };
  expect([action.kind, await kindIf(true), await kindIf(false)].join(' ')).toBe(expected);
});
