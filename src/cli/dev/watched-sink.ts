import { connect } from 'node:net';
import type { Handler } from '../../shared/core/delivery.ts';
import { errorCodeOf, keptFailureOf, textOf } from '../../shared/core/errors.ts';
import { dedupKeyOf, positionOf } from '../../shared/core/message.ts';
import { pause, system } from '../../shared/core/time.ts';
import type { Route } from '../../stack/decide-names.ts';
import { portOf, shownUrl } from './decide-routes.ts';
import type { DevEvent, SinkResult } from './lines.ts';

/** Error codes that mean that no request reached the route's URL. */
const unreachable = [
  'ECONNREFUSED',
  'EADDRNOTAVAIL',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
];
const checkEveryMs = 500;
const connectTimeoutMs = 5_000;

/**
 * Wraps the sink (the HTTP client that posts messages to a route's URL), and reports each call. If
 * nothing listens at the URL, the attempt fails as in a deployment, and the URL is reported as down
 * until its port accepts a connection.
 */
export function watchedSink(
  { name: route, topic, url }: Route,
  call: Handler,
  report: (event: DevEvent) => void,
): Handler {
  const { clock } = system;
  let isDown = false;
  const watch = async (code: string) => {
    isDown = true;
    report({ sink: { route, url: shownUrl(url), state: 'down', code } });
    do await pause(clock, checkEveryMs);
    while (!(await isListening(new URL(url))));
    isDown = false;
    report({ sink: { route, url: shownUrl(url), state: 'up' } });
  };
  return async (message, context) => {
    const startedAtMs = clock.monotonicMs();
    const end = (outcome: SinkResult, code?: string, reason?: string) =>
      report({
        delivery: {
          route,
          topic,
          outcome,
          code,
          key: context.idempotencyKey ?? dedupKeyOf(message),
          messageId: message.messageId,
          orderingKey: message.orderingKey || undefined,
          ...positionOf(message),
          attempt: context.attempt ?? 1,
          ms: Math.round(clock.monotonicMs() - startedAtMs),
          reason,
        },
      });
    try {
      await call(message, context);
    } catch (error) {
      const { code } = keptFailureOf(error);
      const reason = code.startsWith('HTTP_') ? undefined : textOf(error);
      if (!unreachable.includes(code))
        end(errorCodeOf(error) === 'REFUSED' ? 'refused' : 'failed', code, reason);
      else if (!isDown) void watch(code);
      throw error;
    }
    return end('delivered');
  };
}

function isListening(url: URL): Promise<boolean> {
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const socket = connect({ host, port: portOf(url), timeout: connectTimeoutMs });
  return new Promise<boolean>((resolve) => {
    socket.on('connect', () => resolve(true));
    for (const event of ['error', 'timeout']) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}
