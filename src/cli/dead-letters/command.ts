import type { DeadLetterAction } from '../../operator/dead-letters/commands.ts';
import { commandReads } from '../../operator/dead-letters/groups.ts';
import type { DeadLetterSearch } from '../../operator/dead-letters/search.ts';
import { type Operator, operatorOf } from '../../operator/operator.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { OutOfOrder } from '../../shared/core/diagnosis.ts';
import { invalid } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import type { Environment } from '../../shared/core/options.ts';
import {
  type CauseRange,
  type DeadLetterGroup,
  lettersIn,
} from '../../shared/failures/dead-letters/causes.ts';
import { ordersBySubscription } from '../../shared/failures/dead-letters/decide-order.ts';
import type { DeadLetterSelection } from '../../shared/failures/dead-letters/filter.ts';
import { orderLines } from '../advice/order-lines.ts';
import { confirm } from '../command-line/dialog.ts';
import { withStoredData } from '../command-line/empty-database.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { locationOf } from '../command-line/location.ts';
import { resolveConsumer } from '../command-line/named-consumer.ts';
import { checkSubscriptionFlag } from '../command-line/subscription-flag.ts';
import { commandConfig } from '../command-line/with-runtime.ts';
import { checkedLimit } from '../redrive/input.ts';
import { type Choice, checkedId, choiceOf } from './input.ts';
import {
  bodyJson,
  bodyLines,
  discardLines,
  groupJson,
  groupLines,
  letterHeader,
  letterJson,
  letterLine,
  letterLines,
  lettersText,
  retryLines,
  topicLines,
} from './lines.ts';

type Call = Invocation<'dead-letters'>;
/** `say` reports progress on a terminal. */
type Output = Readonly<Record<'print' | 'say', (text: string) => void>>;
/**
 * Validates the command line before any connection is opened. Returns a function that runs the verb
 * and resolves to the exit code.
 */
type Runner = (
  call: Call,
  output: Output,
) => (
  operator: Operator,
  runtime: Pick<OpenRuntime, 'system' | 'log' | 'config'>,
  warnIfUnused: () => Promise<void>,
) => Promise<number>;

export async function runDeadLetters(
  call: Call,
  context: Output & { readonly environment: Environment },
): Promise<number> {
  const run = runners[call.verb](call, context);
  const config = await commandConfig('redrive', call, context.environment);
  return withStoredData(call, config, context.environment, async (runtime, warnIfUnused) => {
    const { consumer: given, subscription } = call.flags;
    const consumer = given && (await resolveConsumer(runtime, given));
    const operator = operatorOf(runtime);
    if (!given || consumer === given) return run(operator, runtime, warnIfUnused);
    // A subscription's name must not select the dead letters of its consumer's other subscriptions.
    const flags = { ...call.flags, consumer, subscription: subscription ?? given };
    return runners[call.verb]({ ...call, flags }, context)(operator, runtime, warnIfUnused);
  });
}

const grouping = { mostGroups: 500, reads: commandReads, mostCauses: Number.POSITIVE_INFINITY };

const groups: Runner =
  ({ flags }, { print }) =>
  async ({ deadLetters, deadLetterTopics }, { config }, warnIfUnused) => {
    const [found, topics] = await Promise.all([
      deadLetters.groups(grouping),
      deadLetterTopics.check(),
    ]);
    await warnIfUnused();
    const { total, retrying, isMore, lacksIndex } = found;
    if (flags.json)
      print(
        JSON.stringify({
          deadLetters: {
            total,
            retrying,
            groups: found.groups.map(groupJson),
            isMore,
            lacksIndex,
            topics,
          },
        }),
      );
    else
      for (const line of [...groupLines(found, locationOf(config, flags)), ...topicLines(topics)])
        print(line);
    return 0;
  };

const missingIndex = () =>
  invalid('an index of ptk-dead-letters is missing or still being built; doctor prints the fix');

/**
 * Resolves a choice to the dead letters to act on; `undefined` if the group has no dead letters.
 */
async function targetOf(
  search: DeadLetterSearch,
  choice: Choice,
): Promise<DeadLetterSelection | CauseRange | undefined> {
  if (!('groupId' in choice)) return choice;
  const range = await search.findGroup(choice.groupId);
  if (search.summary().lacksIndex) throw missingIndex();
  return range;
}

const list: Runner = (call, { print }) => {
  const [choice, limit, { json }] = [choiceOf(call), checkedLimit(call.flags.limit), call.flags];
  return async ({ deadLetters }) => {
    const search = await deadLetters.search();
    if ('query' in choice) await deadLetters.checkProject(call.flags.subscription, choice, 'read');
    const target = await targetOf(search, choice);
    let [listed, isMore] = [0, false];
    for await (const { row } of target ? search.rows(target) : []) {
      isMore = listed === limit;
      if (isMore) break;
      if (listed === 0 && !json) print(letterHeader(row));
      print(
        json ? JSON.stringify({ deadLetter: letterJson(row) }) : letterLine(row, search.nowMs()),
      );
      listed += 1;
    }
    if (search.summary().lacksIndex) throw missingIndex();
    print(
      json
        ? JSON.stringify({ deadLetters: { listed, isMore } })
        : `${lettersText(listed)}${isMore ? '; there are more' : ''}`,
    );
    return 0;
  };
};

const show: Runner = ({ operands: [given = ''], flags }, { print }) => {
  const id = checkedId(given);
  return async ({ deadLetters }, { config }) => {
    const letter = await deadLetters.get(id);
    if (!letter || letter.state === 'closed') {
      print(
        flags.json
          ? JSON.stringify({ deadLetter: null })
          : `There is no dead letter ${id}${letter ? ': it was retried or discarded' : ''}.`,
      );
      return 1;
    }
    const body = flags.body ? await deadLetters.message(id) : undefined;
    const isOutdated = await deadLetters.isOutdated(id);
    const lines = flags.json
      ? [
          JSON.stringify({
            deadLetter: {
              ...letterJson(letter, true),
              ...(isOutdated && { isOutdated, outOfOrder: undefined }),
              ...(flags.body && { message: body ? bodyJson(body) : null }),
            },
          }),
        ]
      : [
          ...letterLines(letter),
          ...retryLines(letter, isOutdated, locationOf(config, flags)),
          ...(body ? bodyLines(body) : flags.body ? ['The body is no longer stored.'] : []),
        ];
    for (const line of lines) print(line);
    return 0;
  };
};

/**
 * Finds how retrying the selected dead letters would change the message order.
 * @param causes the selection's groups, if they were already read
 */
async function ordersOf(
  search: DeadLetterSearch,
  of: DeadLetterSelection | CauseRange,
  causes: readonly DeadLetterGroup[] | undefined,
  limit: number,
): Promise<OutOfOrder[]> {
  const found =
    'group' in of || of.id === undefined
      ? (causes ?? (await search.causes(of, limit)).rows)
      : [await search.deadLetter(of.id)].filter((one) => one?.state === 'dead');
  return ordersBySubscription(found.map((one) => one?.outOfOrder));
}

const changing =
  (verb: DeadLetterAction): Runner =>
  (call, { print, say }) => {
    const [choice, limit, { json, yes, 'dry-run': isDryRun }] = [
      choiceOf(call),
      checkedLimit(call.flags.limit),
      call.flags,
    ];
    const id = 'groupId' in choice ? undefined : choice.id;
    return async ({ deadLetters }, { system, config }) => {
      const search = await deadLetters.search();
      const batch = { id: system.randomId(), untilMs: await search.fetchNowMs() };
      if ('query' in choice)
        await deadLetters.checkProject(call.flags.subscription, choice, 'change');
      const of = await targetOf(search, choice);
      const isListed = verb === 'discard' && id === undefined;
      const causes =
        of && (isListed || 'cause' in of) ? (await search.causes(of, limit)).rows : undefined;
      if (search.summary().lacksIndex) throw missingIndex();
      const runs = verb === 'retry' && (id === undefined || !(await deadLetters.isOutdated(id)));
      const orders = runs && of ? await ordersOf(search, of, causes, limit) : [];
      const outOfOrder = orders.length > 0 ? orders : undefined;
      const counted = causes
        ? lettersIn(causes)
        : of &&
          ('group' in of
            ? (await search.countDeadLetterGroup(of, 2 ** 30)).count
            : await deadLetters.count(of));
      const selected = Math.min(counted ?? 0, limit);
      if (isListed && !json)
        for (const line of discardLines(causes ?? [], search.nowMs())) print(line);
      if (!json) for (const line of orderLines(orders, locationOf(config, call.flags))) print(line);
      if (isDryRun) {
        const groups = isListed ? (causes ?? []).map(groupJson) : undefined;
        print(
          json
            ? JSON.stringify({ deadLetters: { selected, groups, outOfOrder } })
            : `${lettersText(selected)} selected. Nothing was changed.`,
        );
        return 0;
      }
      const isConfirmed =
        verb === 'discard' &&
        selected > 0 &&
        (await confirm(call, () => [`This would discard ${lettersText(selected)}.`]));
      if (isListed && selected > 0 && !yes && !isConfirmed)
        throw new UsageError(
          `this would discard ${lettersText(selected)}, which cannot be undone; add --yes to confirm`,
        );
      const counts = { requested: 0, published: 0, discarded: 0, left: 0 };
      if (of)
        await deadLetters.resolve(verb, {
          of,
          limit,
          batch: id === undefined ? batch : undefined,
          onResult({ id: left, record: { key } }, result) {
            counts[result.kind] += 1;
            say(`${Object.values(counts).reduce((sum, count) => sum + count)} of ${selected}`);
            if (result.kind === 'left')
              print(
                json
                  ? JSON.stringify({ left: { id: left, key, why: result.why } })
                  : `${left} left: ${result.why}`,
              );
          },
        });
      print(
        json
          ? JSON.stringify({ deadLetters: { selected, ...counts, outOfOrder } })
          : summaryOf(selected, counts),
      );
      return counts.left > 0 || (id !== undefined && selected === 0) ? 1 : 0;
    };
  };

function summaryOf(
  selected: number,
  {
    requested,
    published,
    discarded,
    left,
  }: Record<'requested' | 'published' | 'discarded' | 'left', number>,
) {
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

const importing: Runner = ({ flags: { subscription: given, json } }, { print, say }) => {
  checkSubscriptionFlag(given);
  return async ({ deadLetterTopics }, { log }) => {
    const name = given ?? (await deadLetterTopics.defaultSubscription());
    const run = await deadLetterTopics.prepareImport(name);
    const { warning, ...counts } = await run(({ imported, known }) =>
      say(`${imported + known} imported`),
    );
    const { imported, known, left } = counts;
    const subscription = shortName(name);
    if (warning !== undefined) log.warn({}, warning);
    print(
      json
        ? JSON.stringify({
            import: { subscription, ...counts, mayHideLetters: warning !== undefined },
          })
        : `Imported ${lettersText(imported)} from ${subscription}; ${known} were known already, and ${left} were left.`,
    );
    return left > 0 || (warning !== undefined && imported + known === 0) ? 1 : 0;
  };
};

const runners: Readonly<Record<Call['verb'], Runner>> = {
  groups,
  list,
  show,
  import: importing,
  retry: changing('retry'),
  discard: changing('discard'),
};
