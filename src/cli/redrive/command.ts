import { operatorOf } from '../../operator/operator.ts';
import { isSentAgain, warningOfHiding } from '../../operator/redrive/decide.ts';
import type { RedriveCounts } from '../../operator/redrive/redrive.ts';
import type { RedriveSelection } from '../../operator/redrive/scan.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { deadLetterSubscription } from '../../shared/backends/google/dead-letter-subscription.ts';
import type { OutOfOrder } from '../../shared/core/diagnosis.ts';
import { textOf } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { system } from '../../shared/core/time.ts';
import { keyOfSetting } from '../../shared/dedup/keys/keys.ts';
import {
  orderOfRedrive,
  ordersBySubscription,
} from '../../shared/failures/dead-letters/decide-order.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';
import type { DeadLetterSubscription } from '../../shared/failures/redrive/subscription.ts';
import { orderLines } from '../advice/order-lines.ts';
import { confirm, confirmMany } from '../command-line/dialog.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { locationOf } from '../command-line/location.ts';
import { withNamedConsumer } from '../command-line/named-consumer.ts';
import { commandConfig } from '../command-line/with-runtime.ts';
import { withStoredData } from '../command-line/with-stored-data.ts';
import { isChosen, redriveCommandOf } from './input.ts';
import { header, jsonOf, listHeader, listRowOf, rowOf } from './table.ts';

type Print = (line: string) => void;

/**
 * Lists or resolves dead letters; prints a line for each, and the counts as one line of JSON.
 * @returns the exit code: 1 if it found none while a retry policy may hide some
 */
export async function runRedrive(
  invocation: Invocation<'redrive'>,
  environment: Environment,
  print: Print,
): Promise<number> {
  const command = redriveCommandOf(invocation);
  const { messageIds, limit, choice, as, topic, dryRun, json } = command;
  const given = commandConfig('redrive', invocation, { ...environment, ...command.settings });
  const config = await withNamedConsumer(given, { consumer: invocation.flags.consumer });
  const { CONSUMER: consumer, DEDUP_KEY } = config.settings;
  return withStoredData(invocation, config, async (runtime) => {
    const topics = operatorOf(runtime).deadLetterTopics;
    const name = command.subscription ?? (await topics.defaultSubscription());
    const setup = await topics.checkReadable(name, invocation.flags.force);
    // If the subscription has a filter, leave out the dead letters in the database, because they do
    // not record which subscriptions of their topic received them.
    const deadLetterTopic = setup?.isFiltered ? undefined : setup?.topic;
    if (setup?.isFiltered && (await topics.hasStore()))
      runtime.log.warn(
        { subscription: name },
        'this subscription has a filter, so imported dead letters are left out; use the dead-letters command',
      );
    let found = 0;
    let orders: OutOfOrder[] = [];
    const noteOrder = (info: DeadLetterInfo) => {
      if (as === 'accept-new') orders = ordersBySubscription([...orders, orderOfRedrive(info)]);
    };
    const warningLines = () => orderLines(orders, locationOf(config, invocation.flags));
    const selection: RedriveSelection = {
      deadLetters: deadLetterSubscription(await runtime.pubsub(), name),
      isChosen(info) {
        const isOne = isChosen(choice, info, system.clock.nowMs());
        found += Number(isOne);
        return isOne;
      },
      messageIds,
      limit,
    };
    if (as)
      await (messageIds.size === 1 ? confirm : confirmMany)(invocation, async () => {
        const effect = `This would ${as === 'keep-old' ? 'discard' : topic === undefined ? 'retry' : 'publish again'}`;
        if (invocation.flags.force || !setup || warningOfHiding(setup) !== undefined)
          return [
            `${effect} the selected dead letters of ${name}. They were not counted, because a read may delay them or use a delivery attempt.`,
          ];
        const deadLetters = await withStore(
          runtime,
          deadLetterSubscription(await runtime.pubsub(), name),
          deadLetterTopic,
        );
        let count = 0;
        await topics.scan({ ...selection, deadLetters }, (info) => {
          count += 1;
          noteOrder(info);
        });
        found = 0;
        return [
          ...warningLines(),
          `${effect} the selected dead letters of ${name}. Selected now: ${count}.`,
        ];
      });
    orders = [];
    const show = json ? print : withHeader(print, as ? header : listHeader);
    const list = async (): Promise<RedriveCounts> => {
      const deadLetters = await withStore(runtime, selection.deadLetters, deadLetterTopic);
      const left = await topics.scan({ ...selection, deadLetters }, (info) =>
        show((json ? jsonOf : listRowOf)(info, system.clock.nowMs())),
      );
      return { accepted: 0, kept: 0, left };
    };
    const counts = as
      ? await topics.redrive({
          ...selection,
          as,
          topic,
          dryRun,
          consumer,
          keyOf: consumer ? keyOfSetting(DEDUP_KEY) : undefined,
          deadLetterTopic: setup?.topic,
          isOnlyPulled: setup?.isFiltered,
          namesUnhandled: choice.keys.length > 0 || choice.reasons.includes('attempts'),
          report(info, outcome) {
            if (isSentAgain(outcome)) noteOrder(info);
            show(json ? jsonOf(info, system.clock.nowMs(), outcome) : rowOf(info, outcome));
          },
        })
      : await list();
    const warning = setup && found < limit ? warningOfHiding(setup) : undefined;
    if (warning !== undefined) runtime.log.warn({}, warning);
    if (!json) for (const line of warningLines()) print(line);
    print(
      JSON.stringify({
        redrive: {
          ...counts,
          ...(orders.length > 0 && { outOfOrder: orders }),
          ...(warning !== undefined && { mayHideLetters: true }),
        },
      }),
    );
    return warning !== undefined && found === 0 ? 1 : 0;
  });
}

/**
 * Adds the stored dead letters to a listing. If the database fails, the listing uses only Pub/Sub.
 */
async function withStore(
  runtime: OpenRuntime,
  deadLetters: DeadLetterSubscription,
  topic: string | undefined,
): Promise<DeadLetterSubscription> {
  try {
    return await operatorOf(runtime).deadLetterTopics.withStored(deadLetters, topic);
  } catch (error) {
    runtime.log.warn(
      { reason: textOf(error) },
      'the database was not read: imported dead letters are missing, and resolved ones may be listed',
    );
    return deadLetters;
  }
}

/** Prints the header before the first row, and not at all without rows. */
function withHeader(print: Print, title: string): Print {
  let isFirst = true;
  return (line) => {
    if (isFirst) print(title);
    isFirst = false;
    print(line);
  };
}
