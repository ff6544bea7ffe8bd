import type { Invalid } from '../runtime/consume/schema-paths.ts';
import { schemaRule, validated } from '../runtime/consume/validation.ts';
import type { Outgoing } from '../runtime/context/message.ts';
import { checkTopicName } from '../runtime/context/resources.ts';
import { mapList, refusedInList } from '../runtime/publish/list-errors.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { failOwnCall, invalid, malformed } from '../shared/core/errors.ts';
import { parseExactly } from '../shared/core/json.ts';
import { checkedAttributes, checkedText, typeNameOf } from '../shared/core/message-limits.ts';
import { checkedOptions, is, type Shape } from '../shared/core/option-checks.ts';
import type { Recurrence } from '../shared/core/ports.ts';
import { jsonTextOf } from '../shared/core/publishing.ts';
import { toleratingRollback } from '../shared/core/rolled-back.ts';
import type { SubscribeOptions, Toolkit, Topic } from './api.ts';
import {
  connectOptionHints,
  recurrenceHints,
  rejectingExtraOptions,
  transactionIn,
} from './options.ts';
import type {
  TopicMessageOptions,
  TopicOptions,
  TopicPublishOptions,
  TopicScheduleOptions,
} from './topic-api.ts';

type Rules = TopicOptions<unknown>;

const topicShape: Shape<Rules> = { schema: schemaRule, key: is.function, stream: is.function };

/** The values are validated later, like those of any other message. */
const messageShape: Shape<TopicMessageOptions> = {
  key: is.any,
  stream: is.any,
  attributes: is.any,
  orderingKey: is.any,
  delayMs: is.any,
  deliverAt: is.any,
  id: is.any,
};
const publishShape: Shape<TopicPublishOptions<unknown>> = { ...messageShape, transaction: is.any };

const scheduleShape: Shape<TopicScheduleOptions> = {
  id: is.any,
  key: is.any,
  attributes: is.any,
  orderingKey: is.any,
  cron: is.any,
  timeZone: is.any,
  everyMs: is.any,
};
const delayHints = {
  startAfter: 'Did you mean deliverAt or delayMs?',
  runAt: 'Did you mean deliverAt?',
};

/** In other options, `null` means "not set". Beside a function, its caller may expect "none". */
const nullRefusals = {
  key: "key: null does not turn off the topic's key function. Pass a string, or omit the option",
  stream:
    "stream: null does not turn off the topic's stream function. To publish a value without a stream, return undefined from that function",
};

/** Creates `ptk.topic`. */
export function topicCallOf<Transaction>(
  runtime: Pick<Runtime<Transaction>, 'publish'>,
  toolkit: Pick<Toolkit<Transaction>, 'subscribe' | 'receive'>,
  schedule: Toolkit['delays']['schedule'],
): Toolkit<Transaction>['topic'] {
  const topic = (name: string, given?: Rules) => {
    checkTopicName(name);
    const rules = checkedOptions('topic', given, topicShape, connectOptionHints);
    const handling =
      (call: 'subscribe' | 'receive') =>
      async (subscription: string, handle: never, options?: SubscribeOptions) => {
        const preset = (['topic', 'schema'] as const).find(
          (option) => (options?.[option] ?? undefined) !== undefined,
        );
        if (preset)
          throw invalid(
            `topic.${call} has no option ${preset}; it takes that from ptk.topic(name, { schema })`,
          );
        // Anything but a plain object is passed on unchanged, so that validation rejects it.
        const isOptions = typeNameOf(options ?? {}) === 'Object';
        const begin: Toolkit<Transaction>['subscribe'] = toolkit[call];
        return begin(
          subscription,
          handle,
          (isOptions ? { ...options, topic: name, schema: rules.schema } : options) as never,
        );
      };
    const refuseNull = (call: string, options: TopicMessageOptions | undefined) => {
      for (const option of ['key', 'stream'] as const)
        if (rules[option] && options?.[option] === null)
          throw invalid(`${call}: ${nullRefusals[option]}`);
    };
    const messageOf = async (value: unknown, options: TopicMessageOptions | undefined) => {
      const head = checkedOptions('topic.message', options, messageShape, {
        ...connectOptionHints,
        ...delayHints,
        transaction: "send uses the handler's transaction",
      });
      refuseNull('topic.message', options);
      const [message] = await messagesOf(rules, [value], head, false);
      return { ...message, topic: name };
    };
    const scheduleValue = async (value: unknown, options: TopicScheduleOptions) => {
      const { cron, timeZone, everyMs, ...head } = checkedOptions(
        'topic.schedule',
        options,
        scheduleShape,
        { ...connectOptionHints, ...recurrenceHints },
      );
      refuseNull('topic.schedule', options);
      const [message = {}] = await messagesOf(rules, [value], head, false);
      if (message.stream !== undefined)
        throw malformed(
          "the topic's stream function gives this value a stream, but a recurring message would repeat its sequence number; return undefined from that function, or schedule through a ptk.topic without it",
        );
      // `schedule` checks that the options have one kind of recurrence.
      return schedule(
        name,
        message as typeof message & { id: string },
        { cron, timeZone, everyMs } as Recurrence,
      );
    };
    const calls = {
      schedule: (value: unknown, options: TopicScheduleOptions) =>
        scheduleValue(value, options).catch(failOwnCall),
      message(value: unknown, options?: TopicMessageOptions) {
        const message = messageOf(value, options).catch(failOwnCall);
        // A missing `await` must not end the process; `send` reports that mistake.
        message.catch(() => undefined);
        return message;
      },
      publish: toleratingRollback(
        async (values: unknown, options?: TopicPublishOptions<Transaction>) => {
          const isList = Array.isArray(values);
          const { transaction: within, ...head } = checkedOptions(
            'topic.publish',
            options,
            publishShape,
            { ...connectOptionHints, ...delayHints },
          );
          const transaction = transactionIn({
            transaction: within as Transaction | false | undefined,
          });
          const shared = ['key', 'id'].find((option) => option in head);
          if (shared && isList && values.length > 1)
            throw invalid(
              `topic.publish: ${shared} identifies one message, and ${values.length} were given; publish them separately`,
            );
          refuseNull('topic.publish', options);
          const messages = messagesOf(rules, isList ? values : [values], head, isList);
          // A closed connection refuses the call without looking at its messages.
          messages.catch(() => undefined);
          const published = await runtime.publish(name, messages, transaction);
          return isList ? published : published[0];
        },
      ),
      subscribe: handling('subscribe'),
      receive: handling('receive'),
    };
    return { name, ...rejectingExtraOptions('topic.', calls) } as Topic<
      unknown,
      unknown,
      Transaction
    >;
  };
  return topic as Toolkit<Transaction>['topic'];
}

/**
 * Copies values and options before its first await: the caller may reuse them as soon as `publish`
 * returns.
 */
async function messagesOf(
  rules: Rules,
  given: readonly unknown[],
  options: TopicMessageOptions,
  isList: boolean,
): Promise<Outgoing[]> {
  const { attributes, deliverAt } = options;
  const head = {
    ...options,
    ...(attributes && { attributes: checkedAttributes(attributes) }),
    ...(deliverAt instanceof Date && { deliverAt: new Date(deliverAt) }),
  };
  const texts = mapList(given, (value) => {
    if (value === undefined)
      throw malformed('the value is undefined, which cannot be serialized as JSON');
    return jsonTextOf(value);
  });
  // The input is sent, since subscribers run the schema too and its output need not be valid input.
  // It is validated as they will see it.
  const values: unknown[] = texts.map(parseExactly);
  const { schema } = rules;
  const results = schema
    ? await Promise.all(
        values.map((value, index) =>
          validated(schema, value).catch((error: unknown) =>
            Promise.reject(refusedInList(error, values.length, index)),
          ),
        ),
      )
    : values.map((value) => ({ value }));
  const keyed = mapList(results, (result) => {
    if ('paths' in result) throw misfit(result, isList);
    const key =
      head.key ?? (rules.key && checkedText(rules.key(result.value), 'the key of the value'));
    return { key, value: result.value };
  });
  return mapList(
    keyed,
    ({ key, value }, index) => ({
      ...head,
      text: texts[index],
      key,
      stream: head.stream ?? derivedStream(rules, value),
    }),
    ({ key }) => key,
  );
}

function derivedStream(rules: Rules, value: unknown): string | undefined {
  const stream = rules.stream?.(value);
  return stream === undefined ? undefined : checkedText(stream, 'the stream of the value');
}

function misfit({ paths, explain }: Invalid, isList: boolean) {
  const advice =
    isList && paths === '$'
      ? '. An array is a list of messages; publish a value that is an array as [value]'
      : '';
  const reasons = explain();
  const bigints = /bigint/i.test(reasons)
    ? '. Subscribers get an integer as a bigint only if it is too large for a number, so let the schema coerce it, as z.coerce.bigint() does'
    : '';
  return malformed(`the value does not fit the schema at ${reasons}${advice}${bigints}`);
}
