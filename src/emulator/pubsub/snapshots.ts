import { randomUUID } from 'node:crypto';
import { failedPrecondition, invalidArgument } from '../core/grpc.ts';
import type { Policies } from '../core/iam.ts';
import type { Journal } from '../core/journal.ts';
import type { Time } from '../core/time.ts';
import { createMessageLog, type MessageLog } from './message-log.ts';
import { msOf, type PubsubMessage, type Timestamp, timestampOf } from './messages.ts';
import { checkName, deletedTopic, findIn, projectOf, taken } from './names.ts';

/** A snapshot in its wire format. */
export type SnapshotSettings = {
  readonly name: string;
  readonly topic: string;
  readonly expireTime: Timestamp;
  readonly labels: Readonly<Record<string, string>>;
};

export type CreateSnapshotRequest = Pick<SnapshotSettings, 'name' | 'labels'> & {
  readonly subscription: string;
};

type Snapshot = {
  readonly settings: SnapshotSettings;
  readonly log: MessageLog;
  readonly cancelExpiry: () => void;
};

const hourMs = 3_600_000;
const longestMs = 7 * 24 * hourMs;

/** Creates the snapshot store, and loads any snapshots saved in the data folder. */
export function createSnapshots(time: Time, journal: Journal, policies: Policies) {
  const kind = 'pubsub/snapshots';
  const snapshots = new Map<string, Snapshot>();

  const find = (name: string) => findIn(snapshots, 'snapshots', name);
  const drop = (name: string) => {
    const { log, cancelExpiry } = find(name);
    cancelExpiry();
    log.dropUntil(Number.POSITIVE_INFINITY);
    snapshots.delete(name);
    journal.delete(kind, name);
    policies.drop(name);
  };
  const store = (settings: SnapshotSettings): Snapshot => {
    const { name, expireTime } = settings;
    const before = snapshots.get(name);
    const snapshot = {
      settings,
      log: before?.log ?? createMessageLog(journal, name),
      cancelExpiry: before?.cancelExpiry ?? time.at(msOf(expireTime), () => drop(name)),
    };
    snapshots.set(name, snapshot);
    journal.put(kind, name, settings);
    return snapshot;
  };

  for (const [, settings] of journal.load<SnapshotSettings>(kind)) store(settings);
  return {
    /**
     * Creates a snapshot that holds a subscription's unacked messages (given oldest first), and
     * every message published to the topic from now on.
     */
    create(
      { name: asked, subscription, labels }: CreateSnapshotRequest,
      topic: string,
      unacked: readonly PubsubMessage[],
    ): SnapshotSettings {
      const name =
        asked === ''
          ? `${projectOf(subscription)}/snapshots/snapshot-${randomUUID()}`
          : checkName('snapshots', asked);
      if (snapshots.has(name)) throw taken('snapshot', name);
      const nowMs = time.nowMs();
      const [oldest] = unacked;
      const expiresAtMs = longestMs + (oldest ? msOf(oldest.publishTime) : nowMs);
      if (expiresAtMs - nowMs < hourMs) {
        throw failedPrecondition(
          `snapshot ${name} would expire in ${expiresAtMs - nowMs} ms, by the age of its oldest message; ${hourMs} are the least`,
        );
      }
      const { settings, log } = store({
        name,
        topic,
        expireTime: timestampOf(expiresAtMs),
        labels,
      });
      for (const message of unacked) log.add(message);
      return settings;
    },
    /** @throws NOT_FOUND */
    get: (name: string): SnapshotSettings => find(name).settings,
    messages: (name: string): readonly PubsubMessage[] => find(name).log.all(),
    list: (isAsked: (settings: SnapshotSettings) => boolean): SnapshotSettings[] =>
      [...snapshots.values()].map(({ settings }) => settings).filter(isAsked),
    update(asked: SnapshotSettings, paths: readonly string[]): SnapshotSettings {
      const { settings } = find(asked.name);
      if (paths.length === 0) throw invalidArgument('update_mask is empty');
      const fixed = paths.find((path) => path !== 'labels');
      if (fixed !== undefined)
        throw invalidArgument(`update_mask names "${fixed}", which cannot be changed`);
      return store({ ...settings, labels: asked.labels }).settings;
    },
    delete: drop,
    offer(topic: string, message: PubsubMessage): void {
      for (const { settings, log } of snapshots.values())
        if (settings.topic === topic) log.add(message);
    },
    topicDeleted(topic: string): void {
      for (const { settings } of snapshots.values())
        if (settings.topic === topic) store({ ...settings, topic: deletedTopic });
    },
    clear(): void {
      for (const name of [...snapshots.keys()]) drop(name);
    },
    /** Cancels the expiry timers. */
    close(): void {
      for (const { cancelExpiry } of snapshots.values()) cancelExpiry();
    },
  };
}
