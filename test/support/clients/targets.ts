import { Firestore, type Settings } from '@google-cloud/firestore';
import { Duration, PubSub } from '@google-cloud/pubsub';
import { inject, test } from 'vitest';
import { isOfficial } from '../runner/official.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The emulator that the test runs against. */
    target?: Target['name'];
    /**
     * How Google's emulator behaves differently. If set, the test is expected to fail on that
     * emulator.
     */
    differs?: string;
  }
}

/** An emulator that conformance tests run against: this project's embedded one, or Google's. */
export type Target = { readonly name: 'embedded' | 'google'; readonly address: string };

/**
 * Why a test does not apply to Google's emulator: that emulator differs from production, or lacks a
 * feature that the test needs (manual time, fault injection).
 */
export type Exception = { readonly differs: string } | { readonly notApplicable: string };

/**
 * Google's emulator, if it is running on this machine. A test file gives it one `describe` block,
 * next to the block for the embedded emulator.
 */
export function googleTarget(service: 'pubsub' | 'firestore'): Target | undefined {
  const address = inject(service === 'pubsub' ? 'googlePubsub' : 'googleFirestore');
  return address ? { name: 'google', address } : undefined;
}

/** The timeout of a test that is expected to fail on Google's emulator, where it may hang. */
const differsWithinMs = 8_000;

/**
 * Registers a test for one numbered statement of `src/emulator/CONFORMANCE.md`. A test with an
 * `Exception` does not run on Google's emulator, except that `npm run conformance` checks whether
 * the behaviour still differs.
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
 * Subscriber options for tests that let ack ids expire under exactly-once delivery. The client
 * extends its leases at a random moment, and one expired id fails the whole request. In about one
 * run of 400, the client would also drop the redelivered message, which then does not return for a
 * minute.
 */
export const neverExtending = { maxExtensionTime: Duration.from({ seconds: 0 }) };

/** A client of the Firestore emulator at this address. */
export const firestoreClient = (
  address: string,
  projectId: string,
  settings: Settings = {},
): Firestore => new Firestore({ projectId, host: address, ssl: false, ...settings });
