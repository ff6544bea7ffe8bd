import type { Environment } from '../../shared/core/options.ts';
import { system } from '../../shared/core/time.ts';
import { deadLetterSubscription } from '../../shared/google/dead-letter-subscription.ts';
import { keyOfSetting } from '../../shared/keys/keys.ts';
import type { RedriveCounts } from '../../shared/redrive/redrive.ts';
import { forEachDeadLetter, type Selection } from '../../shared/redrive/scan.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { commandConfig, withRuntime } from '../command-line/with-runtime.ts';
import { isChosen, type RedriveCommand, redriveCommandOf } from './input.ts';
import { header, jsonOf, listHeader, listRowOf, rowOf } from './table.ts';

type Print = (line: string) => void;

/** Shows dead letters, or decides them; prints a line for each, and the counts as one line of JSON. */
export async function runRedrive(invocation: Invocation<'redrive'>, environment: Environment, print: Print): Promise<void> {
  const command = redriveCommandOf(invocation);
  const { messageIds, limit, choice, as, topic, dryRun, json } = command;
  const config = await commandConfig('redrive', invocation.flags, { ...environment, ...command.settings });
  const { CONSUMER: consumer, DEDUP_KEY } = config.settings;
  await withRuntime(config, async (runtime) => {
    const selection: Selection = {
      deadLetters: deadLetterSubscription(await runtime.pubsub(), command.subscription),
      isChosen: (info) => isChosen(choice, info, system.clock.nowMs()),
      messageIds,
      limit,
    };
    const show = withHeader(print, json ? undefined : header);
    const counts = as
      ? await runtime.redrive({
          ...{ ...selection, as, topic, dryRun, consumer, keyOf: consumer ? keyOfSetting(DEDUP_KEY) : undefined },
          namesUnhandled: choice.keys.length > 0 || choice.reasons.includes('attempts'),
          report: (info, outcome) => show(json ? jsonOf(info, system.clock.nowMs(), outcome) : rowOf(info, outcome)),
        })
      : await list(command, selection, print);
    print(JSON.stringify({ redrive: counts }));
  });
}

async function list({ json }: RedriveCommand, selection: Selection, print: Print): Promise<RedriveCounts> {
  const show = withHeader(print, json ? undefined : listHeader);
  const left = await forEachDeadLetter(selection, async ({ info }) => {
    const nowMs = system.clock.nowMs();
    show(json ? jsonOf(info, nowMs) : listRowOf(info, nowMs));
    return false;
  });
  return { accepted: 0, kept: 0, left };
}

/** Prints the header before the first row, and not at all without rows. */
function withHeader(print: Print, title: string | undefined): Print {
  let isFirst = title !== undefined;
  return (line) => {
    if (isFirst) print(title ?? '');
    isFirst = false;
    print(line);
  };
}
