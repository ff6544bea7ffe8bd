import type { Operator } from '../operator/operator.ts';
import type { SubscriptionChange } from '../operator/subscriptions/steps.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { pastTimestampOf } from '../shared/core/due.ts';
import { invalid } from '../shared/core/errors.ts';
import { idRule, subscriptionName } from '../shared/core/names.ts';
import { checkedOptions, checkValue, is } from '../shared/core/option-checks.ts';
import type { Toolkit } from './api.ts';

const name = is.matching(subscriptionName, `a subscription name, which has ${idRule}`);
const time = is.rule(
  'a Date, an RFC 3339 string or a number of ms since 1970',
  (value) => value instanceof Date || typeof value === 'string' || typeof value === 'number',
);

/** The calls of `ptk.subscriptions`. What a command cannot achieve is logged as a warning. */
export function subscriptionCallsOf<Transaction>(
  { whileOpen, log }: Runtime<Transaction>,
  { subscriptions: commands }: Operator,
): Toolkit['subscriptions'] {
  const run = async (
    call: string,
    subscription: string,
    act: () => Promise<SubscriptionChange>,
  ) => {
    checkValue(`subscriptions.${call}`, 'the subscription', subscription, name);
    const changed = await whileOpen(act);
    for (const warning of changed.warnings)
      log.warn({ subscription: changed.subscription }, warning);
  };
  return {
    pause: (subscription) => run('pause', subscription, () => commands.pause(subscription)),
    resume: (subscription) => run('resume', subscription, () => commands.resume(subscription)),
    async skipLost(subscription, given) {
      const { before } = checkedOptions('subscriptions.skipLost', given, { before: time });
      const beforeMs = before === undefined ? undefined : pastTimestampOf(before, 'before');
      await run('skipLost', subscription, () => commands.skipLost(subscription, { beforeMs }));
    },
    async replay(subscription, given) {
      const { from } = checkedOptions<Partial<typeof given>>('subscriptions.replay', given, {
        from: time,
      });
      if (from === undefined) throw invalid('subscriptions.replay needs the option from');
      const fromMs = pastTimestampOf(from, 'from');
      await run('replay', subscription, () => commands.replay(subscription, { fromMs }));
    },
  };
}
