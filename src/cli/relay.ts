import { connectFirestore, connectPublisher } from '../runtime/clients.ts';
import { lineLog } from '../runtime/log.ts';
import { readSettings } from '../runtime/settings.ts';
import { type Environment, readOptions } from '../shared/core/options.ts';
import { pause, system } from '../shared/core/time.ts';
import { firestoreRecordStore } from '../shared/firestore/records.ts';
import { firestoreStreamStore } from '../shared/firestore/streams.ts';
import type { RelayLease } from '../shared/outbox/decide.ts';
import { outboxOptions } from '../shared/outbox/options.ts';
import { createRelay, type RelayPass, startRelay } from '../shared/outbox/relay.ts';
import type { Invocation } from './command-line/invocation.ts';

/** The client opens a listen a moment after it was asked to. Where it is closed before that, it throws an error that no caller can catch. */
const listenOpensMs = 50;

/**
 * Publishes what dead publishers and transactions left, until SIGTERM or SIGINT; then ends what is in flight and gives its streams
 * free. Prints each pass that did something.
 *
 * @returns the exit code: 1 where `--once` left something that it could not publish
 */
export async function runRelay(
  { flags: { once, json } }: Invocation<'relay'>,
  environment: Environment,
  print: (line: string) => void,
): Promise<number> {
  const settings = readSettings('relay', environment);
  const options = readOptions(outboxOptions, {}, environment);
  const log = lineLog((line) => process.stderr.write(line), 'warn', settings.GOOGLE_CLOUD_PROJECT);
  const { pubsub, publisher } = await connectPublisher(settings, environment);
  const db = await connectFirestore(settings, { environment });
  const prefix = settings.COLLECTION_PREFIX;
  const parts = {
    streams: firestoreStreamStore(db, system.clock, prefix),
    leases: firestoreRecordStore<RelayLease>(db, system.clock, `${prefix}ptk-relays`),
    publisher,
    system,
    log,
    options,
  };
  const report = (pass: RelayPass) => print(json ? JSON.stringify({ relay: pass }) : lineOf(pass));
  try {
    if (once) {
      const pass = await createRelay(parts)({ signal: new AbortController().signal });
      report(pass);
      return pass.failed > 0 ? 1 : 0;
    }
    const relay = startRelay({ ...parts, onPass: report });
    await new Promise<void>((resolve) => {
      for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
      print(json ? JSON.stringify({ relay: 'running' }) : 'the relay is running');
    });
    await relay.stop();
    await pause(system.clock, listenOpensMs);
    return 0;
  } finally {
    await Promise.all([pubsub.close(), db.terminate()]);
  }
}

const lineOf = ({ published, failed, dead, streams }: RelayPass): string =>
  `published ${published}, failed ${failed}, dead ${dead}, of ${streams} streams`;
