import {
  lacksSignature,
  oidcVerifier,
  unsignedTokenText,
} from '../../shared/backends/google/oidc.ts';
import { answerProbe } from '../../shared/backends/transports/route-probes.ts';
import { invalid, textOf } from '../../shared/core/errors.ts';
import type { CallerToken } from '../../shared/core/ports.ts';
import type { RuntimeContext } from '../context/context.ts';
import { bearerTokenOf, type CallerCheck, type HttpCall, type HttpReply } from '../context/http.ts';

/**
 * Who may call an HTTP handler: the bearer of an OIDC token, or (`'platform'`) any caller that the
 * platform admits.
 */
export type Callers = CallerToken | 'platform';

const fix =
  "pass token: { audience, account } to receive, or set PUSH_AUDIENCE and PUSH_ACCOUNT; if the platform lets only authenticated callers through, use token: 'platform'";

const receiveFix = "pass token: 'platform' to receive";
const workFix = `${receiveFix}, or release: { token: 'platform' } to connect; work follows either`;

/** Verifies the callers of receivers and of `work`. */
export function createCallers({ config, log }: Pick<RuntimeContext, 'config' | 'log'>) {
  const { token: ofEnvironment, certsUrl } = config.push;
  const verifiers = new Map<string, (token: string) => Promise<void>>();
  let { trustsPlatform } = config.delays;

  const verifierOf = ({ audience, account }: CallerToken) => {
    const key = `${account} ${audience}`;
    return verifiers.getOrInsertComputed(key, () => oidcVerifier({ audience, account, certsUrl }));
  };
  const { release } = config.delays;
  if ('url' in release) verifierOf({ audience: release.url, account: release.account });
  if (ofEnvironment) verifierOf(ofEnvironment);

  const check = async (
    call: Pick<HttpCall, 'headers'>,
    any: readonly ((token: string) => Promise<void>)[],
    platformFix: string,
  ) => {
    const token = bearerTokenOf(call);
    const rejected = { status: token ? 403 : 401, text: 'a valid OIDC token is required' };
    if (token && lacksSignature(token)) {
      log.warn({}, unsignedTokenText(platformFix));
      return answerProbe(call.headers, 'unsignedToken') ?? rejected;
    }
    const reason = token
      ? await Promise.any(any.map((verify) => verify(token))).catch((error: AggregateError) =>
          textOf(error.errors[0]),
        )
      : 'it has no bearer token';
    if (reason === undefined) return undefined;
    log.warn({ reason }, 'request rejected: the caller could not be verified');
    return answerProbe(call.headers, 'tokenRejected') ?? rejected;
  };

  return {
    /** @throws INVALID_SETTINGS outside an emulator, if no allowed caller is configured */
    ofReceiver(given: Callers | undefined): {
      readonly token: CallerToken | undefined;
      readonly check: CallerCheck;
    } {
      const callers = given ?? ofEnvironment;
      if (!callers && !config.isLocal)
        throw invalid(`receive does not know who may push messages to it: ${fix}`);
      trustsPlatform ||= callers === 'platform';
      if (typeof callers !== 'object') return { token: undefined, check: async () => undefined };
      const verify = verifierOf(callers);
      return { token: callers, check: (call) => check(call, [verify], receiveFix) };
    },
    /**
     * `work` runs only what is due anyway, so it accepts every caller that the release service or a
     * receiver accepts.
     */
    async checkWork(call: Pick<HttpCall, 'headers'>): Promise<HttpReply | undefined> {
      if (trustsPlatform || config.isLocal) return undefined;
      if (verifiers.size > 0) return check(call, [...verifiers.values()], workFix);
      log.error(
        {},
        'work does not know who may call it: set PUSH_AUDIENCE and PUSH_ACCOUNT, or call ptk.tick() from your own handler',
      );
      return {
        status: 403,
        text: 'no allowed caller is configured; see the log for how to set one',
      };
    },
  };
}
