import type { Environment } from '../../shared/core/options.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { finalTopicOf } from '../../stack/decide-deployment.ts';
import { dedup, delay, type Route } from '../../stack/decide-names.ts';
import { project } from './decide-environment.ts';
import { isEveryNetwork, isLoopbackName } from './decide-host.ts';
import { shownUrl } from './decide-routes.ts';

export type SinkResult = 'delivered' | 'failed' | 'refused';

/** A line of output after the start, as `--json` prints it. */
export type DevEvent =
  | {
      readonly delivery: {
        readonly route: string;
        readonly topic: string;
        readonly outcome: SinkResult;
        readonly code: string | undefined;
        readonly key: string;
        readonly messageId: string;
        readonly orderingKey: string | undefined;
        readonly stream: string | undefined;
        readonly sequence: number | undefined;
        readonly attempt: number;
        readonly ms: number;
        /** Why the call to the route's URL got no response. */
        readonly reason: string | undefined;
      };
    }
  | {
      readonly sink: {
        readonly route: string;
        readonly url: string;
        readonly state: 'down' | 'up';
        readonly code?: string;
      };
    };

type Variables = Readonly<Record<string, string>>;

export const consoleUrlOf = (env: Variables): string =>
  `http://${env.PUBSUB_EMULATOR_HOST}/console/`;

/**
 * The output once `dev` is ready. The lines can be pasted into a shell.
 * @param host the value of `--host`
 */
export function readyLines(
  env: Variables,
  routes: readonly Route[],
  host?: string,
  redis?: Environment,
): string[] {
  const consoleUrl = consoleUrlOf(env);
  const hasChain = routes.some(({ isChain }) => isChain);
  const topic = encodeURIComponent(hasChain ? delay.topic : (routes[0]?.topic ?? ''));
  const publishUrl = `http://${env.PUBSUB_EMULATOR_HOST}/v1/projects/${project}/topics/${topic}:publish`;
  const message = {
    data: btoa('{"order":1}'),
    // The delay function cannot keep the order of an ordering key.
    ...(!hasChain && { orderingKey: 'order-1' }),
    attributes: { 'ptk-key': 'order-1/paid' },
  };
  const keys = redis
    ? `Redis at ${URL.parse(redis.REDIS_URL ?? '')?.host}, with the prefix ${redis.COLLECTION_PREFIX}`
    : 'Firestore';
  const chainLines = (topic: string) => [
    `# chain: publish to ${delay.topic}`,
    `# ${dedup.name}: from ${dedup.topic} to ${topic}, with its keys in ${keys}`,
  ];
  return [
    ...Object.entries(env).map(([name, value]) => `export ${name}=${quoted(value)}`),
    ...(isEveryNetwork(host)
      ? ["# in other containers, replace 127.0.0.1 with this container's or machine's name"]
      : []),
    ...routes.flatMap(({ name, topic, url, isChain }) => [
      ...(isChain ? chainLines(topic) : []),
      `# ${name}: from ${topic} to ${shownUrl(url)}`,
    ]),
    `# delay function: from ${delay.topic} to ${finalTopicOf(routes)}, or to the topic in ptk-target`,
    isLoopbackName(new URL(consoleUrl).hostname)
      ? `# web console: ${consoleUrl}`
      : '# web console: run pubsub-toolkit console with these variables',
    '# this console reads Firestore; for a Node.js service on Postgres, run console and other commands with STORE=postgres and DATABASE_URL',
    '# publish a message (a repeat with the same ptk-key is not delivered again):',
    `curl ${publishUrl} -H 'content-type: application/json' -d '${JSON.stringify({ messages: [message] })}'`,
    '# ready; press Ctrl-C to stop',
  ];
}

export function eventLine(event: DevEvent, at: Date): string {
  const time = at.toTimeString().slice(0, 8);
  if ('sink' in event) {
    const { route, url, state, code } = event.sink;
    return state === 'down'
      ? `${time} ${route} waiting: nothing listens at ${url} (${code}); its messages are kept`
      : `${time} ${route} continuing: ${url} is up`;
  }
  const { route, outcome, topic: _topic, messageId: _id, ...fields } = event.delivery;
  const pairs = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${quoted(String(value))}`,
  );
  return [time, route, outcome, ...pairs].join(' ');
}
