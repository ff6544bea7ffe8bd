import type { PubSub, Topic } from '@google-cloud/pubsub';
import grpc from '@grpc/grpc-js';
import { createFaults, type Faults } from '../../../src/emulator/core/faults.ts';
import { noJournal } from '../../../src/emulator/core/journal.ts';
import { manualTime, type Time } from '../../../src/emulator/core/time.ts';
import { listen } from '../../../src/emulator/listen.ts';
import {
  createPubsubEmulator,
  type PubsubEmulator,
  type PubsubOptions,
} from '../../../src/emulator/pubsub/service.ts';
import { googleTarget, pubsubClient, type Target } from '../../support/clients/targets.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { type RawPubsub, rawPubsub } from './pubsub-raw.ts';

export type EmbeddedPubsub<T extends Time> = PubsubEmulator & {
  readonly target: Target;
  readonly time: T;
  readonly faults: Faults;
  stop(): Promise<void>;
};

export type EmbeddedOptions = Partial<Omit<PubsubOptions, 'time' | 'faults'>> & {
  readonly port?: number;
};

/** Time stands still by default, so no ack deadline runs out on a busy machine. */
export async function embeddedPubsub<T extends Time = Time>(
  time: T = manualTime(Date.now()) as Time as T,
  { port = 0, ...options }: EmbeddedOptions = {},
): Promise<EmbeddedPubsub<T>> {
  const faults = createFaults();
  const emulator = createPubsubEmulator({ time, faults, journal: noJournal, ...options });
  const server = await listen(emulator.register, port, emulator.rest);
  return {
    ...emulator,
    target: { name: 'embedded', address: server.address },
    time,
    faults,
    async stop() {
      emulator.close();
      time.close();
      await server.close();
    },
  };
}

/** The embedded emulator, and Google's emulator if it is running. */
export function pubsubTargets(embedded: { readonly target: Target }): Target[] {
  const google = googleTarget('pubsub');
  return google ? [embedded.target, google] : [embedded.target];
}

/** Wraps a test that uses Google's client library, in a new project. */
export function withPubsub(
  target: Target,
  run: (pubsub: PubSub) => Promise<void>,
): () => Promise<void> {
  return async () => {
    const pubsub = pubsubClient(target, newProjectId());
    try {
      await run(pubsub);
    } finally {
      await pubsub.close();
    }
  };
}

/** Wraps a test that uses raw gRPC calls, which expose every field and are never retried. */
export function withRawPubsub(
  target: Target,
  run: (raw: RawPubsub) => Promise<void>,
): () => Promise<void> {
  return async () => {
    const raw = rawPubsub(target, newProjectId());
    try {
      await run(raw);
    } finally {
      raw.close();
    }
  };
}

/** The gRPC code that a call ends with. */
export function codeOf(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => 'OK',
    (error: { code?: unknown }) =>
      typeof error.code === 'number' ? grpc.status[error.code] : error,
  );
}

/**
 * Starts a subscriber that acks every message, and records the texts and errors that it receives.
 */
export async function acking(topic: Topic) {
  const [subscription] = await topic.createSubscription('worker');
  const [texts, errors]: [string[], unknown[]] = [[], []];
  subscription.on('error', (error) => errors.push(error));
  subscription.on('message', (message) => {
    texts.push(message.data.toString());
    message.ack();
  });
  return { texts, errors };
}
