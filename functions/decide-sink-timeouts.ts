import type { Config } from '../src/runtime/config/config.ts';
import { readOptions } from '../src/shared/core/options.ts';
import { requestRunMs } from '../src/shared/core/time.ts';
import { dedupOptions } from '../src/shared/dedup/options.ts';
import { responseTimeoutMs } from './decide-http-client.ts';

export const httpSinkTimeoutMs = 60_000;

const hasHttpSink = ({ settings }: Config): boolean => /^https?:/i.test(settings.SINK);

/** The `timeoutMs` of the sink, which replaces `DEDUP_MAX_RUN_MS`. Only an HTTP sink has a default. */
export function sinkTimeoutMsOf(config: Config): number | undefined {
  const { settings, tuning } = config;
  if (settings.SINK_TIMEOUT_MS !== '') return Number(settings.SINK_TIMEOUT_MS);
  if (!hasHttpSink(config)) return undefined;
  return Math.min(httpSinkTimeoutMs, readOptions(dedupOptions, {}, tuning).maxRunMs);
}

/** A request may start a sink call for `requestRunMs`, and must then store the call's result. */
export const requestSecondsFor = (sinkTimeoutMs: number): number =>
  Math.ceil((requestRunMs + sinkTimeoutMs) / 1_000) + 10;

/** The longest ack deadline that Pub/Sub accepts. */
const longestDeadlineSeconds = 600;

/** Why a sink call can end before its timeout, with the fix. */
export function sinkTimeoutWarningOf(
  config: Config,
  ackDeadlineSeconds: number | undefined,
): string | undefined {
  const timeoutMs = sinkTimeoutMsOf(config);
  if (timeoutMs === undefined) return undefined;
  if (hasHttpSink(config) && timeoutMs > responseTimeoutMs)
    return `SINK_TIMEOUT_MS is ${timeoutMs}, but a call of an HTTP sink fails after ${responseTimeoutMs} ms; set SINK_TIMEOUT_MS to at most ${responseTimeoutMs}`;
  if (ackDeadlineSeconds === undefined || timeoutMs < ackDeadlineSeconds * 1_000) return undefined;
  const neededSeconds = requestSecondsFor(timeoutMs);
  const alternative =
    neededSeconds > longestDeadlineSeconds
      ? ''
      : `, or raise the ack deadline and the function's timeout to ${neededSeconds} s`;
  return `the sink's timeout is ${timeoutMs} ms and the ack deadline is ${ackDeadlineSeconds} s, so a push expires before a timeout is stored; lower SINK_TIMEOUT_MS${alternative}`;
}
