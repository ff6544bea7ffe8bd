import { closingTextOf } from '../../operator/dead-letters/explanations.ts';
import { commandReads } from '../../operator/dead-letters/groups.ts';
import { operatorOf } from '../../operator/operator.ts';
import { shortName } from '../../shared/core/names.ts';
import { checkSubscriptionFlag } from '../command-line/flag-values.ts';
import type { Context } from '../command-line/invocation.ts';
import { locationOf } from '../command-line/location.ts';
import { resolveConsumer } from '../command-line/named-consumer.ts';
import { commandConfig } from '../command-line/with-runtime.ts';
import { withStoredData } from '../command-line/with-stored-data.ts';
import { checkedLimit } from '../redrive/input.ts';
import { checkedId, choiceOf } from './input.ts';
import {
  bodyJson,
  bodyLines,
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
import { retryOrDiscard } from './retry-or-discard.ts';
import { type Call, missingIndex, type Runner, targetOf } from './runner.ts';

export async function runDeadLetters(call: Call, context: Context): Promise<number> {
  const run = runners[call.verb](call, context);
  const config = commandConfig('redrive', call, context.environment);
  return withStoredData(call, config, async (runtime) => {
    const { consumer: given, subscription } = call.flags;
    const consumer = given && (await resolveConsumer(runtime, given));
    const operator = operatorOf(runtime);
    if (!given || consumer === given) return run(operator, runtime);
    // A subscription's name must not select the dead letters of its consumer's other subscriptions.
    const flags = { ...call.flags, consumer, subscription: subscription ?? given };
    return runners[call.verb]({ ...call, flags }, context)(operator, runtime);
  });
}

const grouping = { mostGroups: 500, reads: commandReads, mostCauses: Number.POSITIVE_INFINITY };

const groups: Runner =
  ({ flags }, { print }) =>
  async ({ deadLetters, deadLetterTopics }, { config }) => {
    const [found, topics] = await Promise.all([
      deadLetters.groups(grouping),
      deadLetterTopics.check(),
    ]);
    const { total, retrying, isMore, lacksIndex } = found;
    if (flags.json) {
      const groups = found.groups.map(groupJson);
      print(
        JSON.stringify({ deadLetters: { total, retrying, groups, isMore, lacksIndex, topics } }),
      );
    } else
      for (const line of [...groupLines(found, locationOf(config, flags)), ...topicLines(topics)])
        print(line);
    return 0;
  };

const list: Runner = (call, { print, report }) => {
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
    const more = isMore ? '; there are more' : '';
    report({ deadLetters: { listed, isMore } }, [`${lettersText(listed)}${more}`]);
    return 0;
  };
};

const show: Runner = ({ operands: [given = ''], flags }, { print, report }) => {
  const id = checkedId(given);
  return async ({ deadLetters }, { config }) => {
    const letter = await deadLetters.get(id);
    if (!letter || letter.state === 'closed') {
      const closing = letter ? `: it was ${closingTextOf(letter)}` : '';
      report({ deadLetter: null }, [`There is no dead letter ${id}${closing}.`]);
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

const importing: Runner = ({ flags: { subscription: given } }, { report, say }) => {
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
    report({ import: { subscription, ...counts, mayHideLetters: warning !== undefined } }, [
      `Imported ${lettersText(imported)} from ${subscription}; ${known} were known already, and ${left} were left.`,
    ]);
    return left > 0 || (warning !== undefined && imported + known === 0) ? 1 : 0;
  };
};

const runners: Readonly<Record<Call['verb'], Runner>> = {
  groups,
  list,
  show,
  import: importing,
  retry: retryOrDiscard('retry'),
  discard: retryOrDiscard('discard'),
};
