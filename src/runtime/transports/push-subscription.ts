import { pushDeadline } from '../../shared/backends/google/safe-resources.ts';
import { invalid } from '../../shared/core/errors.ts';
import { gcloudIn, type PushSettings } from '../../shared/core/gcloud.ts';
import { lazy } from '../../shared/core/lazy.ts';
import { shortName } from '../../shared/core/names.ts';
import type { CallerToken, TaskEndpoint } from '../../shared/core/ports.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import { storeTimeOf } from '../consume/subscription-streams.ts';
import type { RuntimeContext } from '../context/context.ts';
import { isOfTrigger, lookUpPauseMs } from '../context/decide-look-ups.ts';
import type { HttpHandler } from '../context/http.ts';
import { serveOnLoopback } from '../context/loopback-server.ts';
import type { ForPush, KnownSubscription, PushConfig } from '../context/resources.ts';

type Found = KnownSubscription | undefined | 'unavailable';

type ReadClock = () => Promise<number>;

type PushedSubscription = {
  /** Empty for a function without `SUBSCRIPTION`. */
  readonly name: string;
  readonly topic: string | undefined;
  readonly endpoint: string | undefined;
  readonly token: CallerToken | undefined;
};

/**
 * Marks the endpoint of a server that a receiver has started itself, so that the next run of the
 * program may replace it.
 */
const localPath = '/ptk-local-push';
/** A push endpoint changes rarely. */
const lookUpEveryMs = 60_000;
/** How long pushes wait for a look-up after the last one was unavailable. */
const outagePatienceMs = 1_000;

/**
 * Checks the subscription that pushes to a receiver. A missing subscription is not an error:
 * Terraform may create it after the service, and Eventarc names its own. On an emulator, with a
 * topic and no endpoint, it is created with a server in this process.
 * @param listener for that server; it verifies no token, since tokens of manual time are not valid
 * by the real clock
 * @throws INVALID_SETTINGS, SERVICE_UNAVAILABLE
 */
export async function openPushSubscription(
  context: RuntimeContext,
  { name, topic, endpoint, token }: PushedSubscription,
  listener: (...call: Parameters<HttpHandler>) => Promise<void>,
) {
  const { config, resources, broker, system, log } = context;
  const server = lazy(() => serveOnLoopback(listener));
  const close = async () => (await server.opened())?.close();
  const localConfig = async () => ({ url: `${(await server()).url}${localPath}` });
  const servesItself = config.isLocal && topic !== undefined && endpoint === undefined;
  const create = servesItself
    ? localConfig
    : endpoint === undefined
      ? undefined
      : async () => ({ url: endpoint, token });
  const gcloud = gcloudIn(config.projectId);
  /** The subscription's push configuration, as the options of the receiver describe it. */
  const wanted = (push?: PushConfig): PushSettings => ({
    ...push,
    url: push && !endpointMismatchOf(push, endpoint) ? push.url : (endpoint ?? 'URL'),
    token: token ?? (push ? push.token : { account: 'ACCOUNT', audience: '' }),
  });

  const checked = async (found: Found): Promise<Found> => {
    if (!found || found === 'unavailable') return found;
    const replacePush = `\`${gcloud.replacePush(name, wanted(found.push))}\``;
    if (found.push?.isAnonymous && !config.preset.sharesEndpoint)
      throw invalid(
        `subscription ${name} pushes bodies without message ids and attributes, so neither duplicates nor streams can be recognised; ${replacePush} adds them`,
      );
    const replacement = config.isLocal && found.push?.url.endsWith(localPath) ? create : undefined;
    const mismatches = replacement
      ? []
      : [mismatchOf(found.push, token), endpointMismatchOf(found.push, endpoint)];
    const fix = config.isLocal ? '' : `; ${replacePush} changes the subscription`;
    for (const mismatch of mismatches)
      if (mismatch) log.warn({ subscription: name }, `${mismatch}${fix}`);
    if (servesItself && found.push && !replacement)
      log.info(
        { subscription: name, endpoint: routeOf(found.push.url) },
        'the existing subscription keeps its push endpoint: serve the receiver there, or start the emulator with empty state',
      );
    if (
      found.push &&
      found.facts.ackDeadlineSeconds < pushDeadline.fields.ackDeadlineSeconds &&
      !config.isLocal
    )
      log.warn(
        { subscription: name, ackDeadlineSeconds: found.facts.ackDeadlineSeconds },
        `Pub/Sub ends a push at the ack deadline, and its handler may then lose the CPU; \`${gcloud.updateSubscription(name, pushDeadline.flags)}\` raises it`,
      );
    if (!replacement || !found.push || resources.hasCreated(name)) return found;
    const own = await replacement();
    await broker.setPushEndpoint?.(name, own);
    return { ...found, push: { ...found.push, ...own } };
  };
  const lookUpNow = async (...how: [ReadClock | undefined, ForPush]): Promise<Found> =>
    name === '' ? undefined : resources.subscription(name, topic, ...how);
  const atStart = await lookUpNow(() => storeTimeOf(context), { create, suggested: wanted() })
    .then(checked)
    .catch(async (error: unknown) => {
      await close();
      throw error;
    });

  const { clock } = system;
  const known = atStart === 'unavailable' ? undefined : atStart;
  let seen = {
    push: known?.push,
    atMs: known?.push ? clock.monotonicMs() : Number.NEGATIVE_INFINITY,
  };
  let isUnread = atStart === 'unavailable';
  let isUnavailable = isUnread;
  let wasNamed = false;
  let refusal: { readonly error: unknown } | undefined;
  let lookUp:
    | { readonly atMs: number; readonly isNamed: boolean; readonly ended: Promise<unknown> }
    | undefined;
  let late: KnownSubscription | undefined;
  const knownLater = Promise.withResolvers<KnownSubscription>();

  const lookAgain = async (): Promise<void> => {
    try {
      const found = await lookUpNow(undefined, { create: undefined }).then(checked);
      isUnavailable = found === 'unavailable';
      if (found === 'unavailable' || late) return;
      refusal = undefined;
      late = found;
      if (found?.push) seen = { push: found.push, atMs: clock.monotonicMs() };
      if (found) knownLater.resolve(found);
      else isUnread = false;
    } catch (error) {
      refusal = { error };
    }
  };
  const isDue = (isNamed: boolean): boolean => {
    if (!lookUp || (isNamed && !lookUp.isNamed)) return true;
    const everyMs = isUnavailable || refusal ? lookUpPauseMs.shortest : lookUpEveryMs;
    return clock.monotonicMs() - lookUp.atMs >= everyMs;
  };

  return {
    known,
    knownLater: knownLater.promise,
    /**
     * True if the look-up at the start was unavailable, until a later one finds that there are no
     * settings to read.
     */
    isUnread: () => isUnread,
    /**
     * Whether a push from this short name may be meant for another handler, and only the look-up
     * that is unavailable could tell.
     */
    mayBeMisrouted: (from: string): boolean =>
      isUnread && from !== '' && from !== shortName(name) && !isOfTrigger(from),
    /**
     * The subscription, if it has been created or become readable since the start. It is looked up
     * once a minute, and sooner after a failure.
     * @param isNamed a push has come from it; the first time, it is then looked up at once
     * @throws INVALID_SETTINGS, SERVICE_UNAVAILABLE
     */
    async appeared(isNamed = false): Promise<KnownSubscription | undefined> {
      wasNamed ||= isNamed;
      if (!late && isDue(isNamed)) {
        const ended = isUnavailable
          ? waitAtMost(clock, outagePatienceMs, lookAgain())
          : lookAgain();
        lookUp = { atMs: clock.monotonicMs(), isNamed, ended };
      }
      await lookUp?.ended;
      if (refusal && !late) throw refusal.error;
      return late;
    },
    close,
    /** Where a Cloud Task reaches this receiver. */
    async endpoint(): Promise<TaskEndpoint | undefined> {
      if (endpoint !== undefined) return { url: endpoint, token: token ?? known?.push?.token };
      if (clock.monotonicMs() - seen.atMs >= lookUpEveryMs) {
        const push = await resources.pushConfig(name).catch((error: unknown) => {
          // Stored work of a subscription that may exist must not be left without its wake-up.
          if (!seen.push && (isUnread || wasNamed)) throw error;
          return seen.push;
        });
        seen = { push, atMs: clock.monotonicMs() };
      }
      return seen.push && endpointOf(seen.push);
    },
  };
}

/** Eventarc's endpoint accepts only its own pushes, which it turns into events. */
export const endpointOf = ({ url, token }: PushConfig): TaskEndpoint | undefined =>
  url.includes('__GCP_CloudEventsMode') ? undefined : { url, token };

/** A query or a password may be a secret, and neither selects the route. */
const routeOf = (url: string): string => {
  const parsed = URL.parse(url);
  return parsed ? `${parsed.origin}${parsed.pathname}` : 'an invalid URL';
};

function endpointMismatchOf(
  push: PushConfig | undefined,
  endpoint: string | undefined,
): string | undefined {
  if (
    !push ||
    endpoint === undefined ||
    !endpointOf(push) ||
    routeOf(push.url) === routeOf(endpoint)
  )
    return undefined;
  return `the subscription pushes to ${routeOf(push.url)}, but endpoint is ${routeOf(endpoint)}, which gets only wake-up tasks: update the subscription's --push-endpoint (on an emulator, start with empty state), or correct the option`;
}

function mismatchOf(
  push: PushConfig | undefined,
  expected: CallerToken | undefined,
): string | undefined {
  if (!push)
    return 'this is a pull subscription, so nothing is pushed to receive: give it a push endpoint, or use subscribe';
  if (
    !expected ||
    (push.token?.account === expected.account && push.token.audience === expected.audience)
  )
    return undefined;
  const sent = push.token
    ? `a token of ${push.token.account} for ${push.token.audience.replace(/\?.*/s, '?…')}`
    : 'no token';
  return `the subscription pushes with ${sent}, so receive will reject its messages: change the token option, or the subscription's --push-auth-service-account and --push-auth-token-audience`;
}
