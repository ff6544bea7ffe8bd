import type { DeadLetterAction } from '../../operator/dead-letters/commands.ts';
import type { DeadLetterSearch } from '../../operator/dead-letters/search.ts';
import type { Operator } from '../../operator/operator.ts';
import type { OutOfOrder } from '../../shared/core/diagnosis.ts';
import {
  type CauseRange,
  type DeadLetterGroup,
  lettersIn,
} from '../../shared/failures/dead-letters/causes.ts';
import { ordersBySubscription } from '../../shared/failures/dead-letters/decide-order.ts';
import { isLeftByRetry } from '../../shared/failures/dead-letters/decide-repeats.ts';
import type { DeadLetterSelection } from '../../shared/failures/dead-letters/filter.ts';
import { orderLines } from '../advice/order-lines.ts';
import { confirm, confirmMany } from '../command-line/dialog.ts';
import { locationOf } from '../command-line/location.ts';
import { checkedLimit } from '../redrive/input.ts';
import { type Choice, choiceOf } from './input.ts';
import { discardLines, groupJson, lettersText } from './lines.ts';

import { missingIndex, type Runner, targetOf } from './runner.ts';

/**
 * Finds how retrying the selected dead letters would change the message order, and how many the
 * retry would leave.
 * @param causes the selection's groups, if they were already read
 */
async function previewOfRetry(
  search: DeadLetterSearch,
  of: DeadLetterSelection | CauseRange,
  causes: readonly DeadLetterGroup[] | undefined,
  limit: number,
): Promise<Pick<Selection, 'orders' | 'left'>> {
  if ('query' in of && of.id !== undefined) {
    const one = await search.deadLetter(of.id);
    return { orders: ordersBySubscription(one?.state === 'dead' ? [one.outOfOrder] : []), left: 0 };
  }
  const groups = causes ?? (await search.causes(of, limit)).rows;
  const { left = [], retried = [] } = Object.groupBy(groups, ({ reason }) =>
    isLeftByRetry(of, reason) ? 'left' : 'retried',
  );
  return {
    orders: ordersBySubscription(retried.map(({ outOfOrder }) => outOfOrder)),
    left: lettersIn(left),
  };
}

/** The dead letters that a retry or discard selects. */
interface Selection {
  /** `undefined` if the chosen group has no dead letters. */
  readonly of: DeadLetterSelection | CauseRange | undefined;
  readonly count: number;
  /** The groups, for a discard by filter, which lists them before it asks. */
  readonly listedGroups: readonly DeadLetterGroup[] | undefined;
  readonly orders: readonly OutOfOrder[];
  /** How many of them a retry leaves, because it could repeat an effect. */
  readonly left: number;
}

/** What the command line asks for. */
interface ChangeRequest {
  readonly verb: DeadLetterAction;
  readonly choice: Choice;
  readonly limit: number;
  /** Set if the command names a single dead letter. */
  readonly id: string | undefined;
}

async function readSelection(
  deadLetters: Operator['deadLetters'],
  search: DeadLetterSearch,
  { verb, choice, limit, id }: ChangeRequest,
): Promise<Selection> {
  const of = await targetOf(search, choice);
  const isListed = verb === 'discard' && id === undefined;
  const causes =
    of && (isListed || 'cause' in of) ? (await search.causes(of, limit)).rows : undefined;
  if (search.summary().lacksIndex) throw missingIndex();
  const runs = verb === 'retry' && (id === undefined || !(await deadLetters.isOutdated(id)));
  const preview =
    runs && of ? await previewOfRetry(search, of, causes, limit) : { orders: [], left: 0 };
  const counted = causes
    ? lettersIn(causes)
    : of &&
      ('group' in of
        ? (await search.countDeadLetterGroup(of, 2 ** 30)).count
        : await deadLetters.count(of));
  const count = Math.min(counted ?? 0, limit);
  return { of, count, listedGroups: isListed ? (causes ?? []) : undefined, ...preview };
}

const outOfOrderOf = ({ orders }: Selection) => (orders.length > 0 ? orders : undefined);

function dryRunText(selection: Selection, json: boolean | undefined): string {
  const { count: selected, listedGroups, left } = selection;
  const leaves =
    left > 0
      ? ` ${left} would be left, because a retry can repeat an effect; select those by id, --group or --reason.`
      : '';
  if (!json) return `${lettersText(selected)} selected.${leaves} Nothing was changed.`;
  const [groups, outOfOrder] = [listedGroups?.map(groupJson), outOfOrderOf(selection)];
  return JSON.stringify({ deadLetters: { selected, left: left || undefined, groups, outOfOrder } });
}

export const retryOrDiscard =
  (verb: DeadLetterAction): Runner =>
  (call, { print, say, report }) => {
    const [choice, limit, { json }] = [choiceOf(call), checkedLimit(call.flags.limit), call.flags];
    const id = 'groupId' in choice ? undefined : choice.id;
    return async ({ deadLetters }, { system, config }) => {
      const search = await deadLetters.search();
      const batch = { id: system.randomId(), untilMs: await search.fetchNowMs() };
      if ('query' in choice)
        await deadLetters.checkProject(call.flags.subscription, choice, 'change');
      const selection = await readSelection(deadLetters, search, { verb, choice, limit, id });
      const { of, count: selected, listedGroups, orders } = selection;
      if (!json)
        for (const line of [
          ...(listedGroups ? discardLines(listedGroups, search.nowMs()) : []),
          ...orderLines(orders, locationOf(config, call.flags)),
        ])
          print(line);
      if (call.flags['dry-run']) {
        print(dryRunText(selection, json));
        return 0;
      }
      if (verb === 'discard' && selected > 0)
        await (id === undefined ? confirmMany : confirm)(call, () => [
          `This would discard ${lettersText(selected)}.`,
        ]);
      const counts = { requested: 0, published: 0, discarded: 0, left: 0 };
      if (of)
        await deadLetters.resolve(verb, {
          of,
          limit,
          batch: id === undefined ? batch : undefined,
          onResult({ id, record }, result) {
            counts[result.kind] += 1;
            say(`${Object.values(counts).reduce((sum, count) => sum + count)} of ${selected}`);
            if (result.kind === 'left')
              report({ left: { id, key: record.key, why: result.why } }, [
                `${id} left: ${result.why}`,
              ]);
          },
        });
      const outOfOrder = outOfOrderOf(selection);
      report({ deadLetters: { selected, ...counts, outOfOrder } }, [summaryOf(selected, counts)]);
      return counts.left > 0 || (id !== undefined && selected === 0) ? 1 : 0;
    };
  };

type Counts = Record<'requested' | 'published' | 'discarded' | 'left', number>;

function summaryOf(selected: number, { requested, published, discarded, left }: Counts) {
  if (selected === 0) return 'No dead letter matches.';
  return [
    requested > 0 &&
      `Requested the retry of ${lettersText(requested)}; \`dead-letters groups\` shows how many are still being retried.`,
    published > 0 && `Published ${lettersText(published)} again.`,
    discarded > 0 && `Discarded ${lettersText(discarded)}.`,
    left > 0 && `Left ${lettersText(left)}.`,
    requested + published + discarded + left === 0 &&
      'Nothing was changed: the selected dead letters changed meanwhile.',
  ]
    .filter(Boolean)
    .join(' ');
}
