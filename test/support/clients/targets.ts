import { Firestore, type Settings } from '@google-cloud/firestore';
import { Duration, PubSub } from '@google-cloud/pubsub';
import { inject, test } from 'vitest';
import { isOfficial } from '../runner/official.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** What the test is put to. */
    target?: Target['name'];
    /** What Google's emulator does instead; such a test is expected to fail there. */
    differs?: string;
  }
}

/** Where a conformance statement is tested: the embedded emulator, and Google's own where it runs. */
export type Target = { readonly name: 'embedded' | 'google'; readonly address: string };

/**
 * Where Google's emulator is not asked: it differs from production, or lacks what the test needs
 * (time, faults).
 */
export type Exception = { readonly differs: string } | { readonly notApplicable: string };

/**
 * Google's emulator when it runs on this machine; say so in one `describe` per file beside the
 * embedded one.
 */
export function googleTarget(service: 'pubsub' | 'firestore'): Target | undefined {
  const address = inject(service === 'pubsub' ? 'googlePubsub' : 'googleFirestore');
  return address ? { name: 'google', address } : undefined;
}

/** A test of what Google's emulator does otherwise may hang there. */
const differsWithinMs = 8_000;

/**
 * One numbered statement of `src/emulator/CONFORMANCE.md` as one test. An exception is not
 * registered on Google's emulator, except that `npm run conformance` looks whether it still
 * differs.
 */
export function statement(
  target: Target,
  number: number,
  title: string,
  run: () => Promise<void>,
  google?: Exception,
): void {
  const name = `conformance ${number}: ${title}`;
  const meta = { target: target.name };
  if (target.name === 'embedded' && isOfficial)
    test(name, { meta }, ({ skip }) => skip('runs on the embedded emulator alone'));
  else if (target.name === 'embedded' || !google) test(name, { meta }, run);
  else if ('differs' in google && process.env.CONFORMANCE) {
    test(name, { meta: { ...meta, ...google }, fails: true, timeout: differsWithinMs }, run);
  } else if (isOfficial) {
    const reason =
      'differs' in google ? 'differs on Google’s emulator' : 'needs what Google’s emulator has not';
    test(name, { meta }, ({ skip }) => skip(reason));
  }
}

export function pubsubClient(target: Target, projectId: string): PubSub {
  return new PubSub({ projectId, apiEndpoint: target.address, emulatorMode: true });
}

/**
 * Options of a subscriber whose ack ids a test makes stale under exactly-once delivery. The client
 * extends what it holds at a random moment, and a request with one stale id fails for all: once in
 * some 400 runs it would drop the redelivery too, which then stays away for a minute.
 */
export const neverExtending = { maxExtensionTime: Duration.from({ seconds: 0 }) };

/** A client of the Firestore emulator at this address. */
export const firestoreClient = (
  address: string,
  projectId: string,
  settings: Settings = {},
): Firestore => new Firestore({ projectId, host: address, ssl: false, ...settings });
