import type { OpenRuntime } from '../runtime/open.ts';
import { logFailure } from '../shared/core/log-failure.ts';
import type { Environment } from '../shared/core/options.ts';
import type { RelayPass } from '../shared/outbox/relay.ts';
import type { Invocation } from './command-line/invocation.ts';
import { commandConfig, withRuntime } from './command-line/with-runtime.ts';
import { withStoredData } from './command-line/with-stored-data.ts';

/**
 * Publishes the outbox entries that transactions and crashed publishers left, and releases the
 * delayed messages that are due. Prints each
 * pass that did something. On SIGTERM or SIGINT, finishes the work in flight and releases its
 * streams.
 *
 * @returns the exit code: 1 if `--once` left something that it could not publish
 */
export async function runRelay(
  call: Invocation<'relay'>,
  environment: Environment,
  print: (line: string) => void,
  printExactly: (line: string) => void,
): Promise<number> {
  const { once, json, 'allow-project': allowed } = call.flags;
  const config = commandConfig('relay', call, environment);
  const report = (pass: RelayPass) => print(json ? JSON.stringify({ relay: pass }) : lineOf(pass));
  const relay = async (runtime: OpenRuntime) => {
    const { pubsub, relayOnce, runBackground, projectGuard, log } = runtime;
    // Load the Pub/Sub client before relaying starts. Loading blocks the process, so with little
    // CPU the relay's first database calls would time out.
    await pubsub();
    if (allowed.length > 0) await projectGuard.allow(allowed);
    if (once) {
      const pass = await (await relayOnce())({ signal: new AbortController().signal });
      report(pass);
      return pass.failed > 0 ? 1 : 0;
    }
    // Record since when this project has used the database, which helps to detect a copied
    // database. Services do so when they register, but a relay does not register.
    if (config.postgres)
      await projectGuard.join().catch(logFailure(log, 'debug', 'project not recorded'));
    const background = await runBackground(report);
    await new Promise<void>((resolve) => {
      for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
      // Scripts wait for this exact line.
      printExactly(json ? JSON.stringify({ relay: 'running' }) : 'the relay is running');
    });
    await background.stop();
    return 0;
  };
  // A continuous relay may start before the first service.
  return once ? withStoredData(call, config, relay) : withRuntime(config, relay, 'wait');
}

const lineOf = ({ published, failed, dead, streams }: RelayPass): string =>
  `published ${published}, failed ${failed}, dead ${dead}, of ${streams} streams`;
