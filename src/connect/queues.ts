import type { Settings } from '../runtime/settings.ts';
import { hash } from '../shared/core/message.ts';
import type { ReleaseTarget } from '../shared/delay/tasks.ts';
import type { Base } from './toolkit.ts';

/** The queues of the settings; where they name none, an emulator has one of its own. */
export function queuesIn({ TASK_QUEUES, GOOGLE_CLOUD_PROJECT: project }: Settings, isEmulated: boolean): readonly string[] {
  const named = TASK_QUEUES.split(',').filter((queue) => queue !== '');
  return named.length === 0 && isEmulated ? [`projects/${project}/locations/local/queues/ptk`] : named;
}

/** The full names of a connection's queues: its option, else its settings. */
export const queuesOf = ({ queues = [], settings, isEmulated }: Pick<Base, 'queues' | 'settings' | 'isEmulated'>): readonly string[] =>
  queues.length > 0 ? queues : queuesIn(settings, isEmulated);

/** The queues whose tasks a connection releases: its own, and those that are being drained. */
export const releasedQueuesOf = (base: Parameters<typeof queuesOf>[0]): readonly string[] => [
  ...queuesOf(base),
  ...base.settings.DRAINING_QUEUES.split(',').filter((queue) => queue !== ''),
];

/** Who publishes a delayed message when it is due. */
export const releaseOf = ({ RELEASE_URL, RELEASE_ACCOUNT, RELEASE_SERVICE }: Settings): ReleaseTarget =>
  RELEASE_URL ? { url: RELEASE_URL, account: RELEASE_ACCOUNT } : { service: RELEASE_SERVICE || undefined };

/**
 * What a connection's tasks call. On an emulator, connections with different ledgers share a queue by default, so each ledger but the default one
 * gets an App Engine service of its own: a release that does not have a task's entry would make it a dead letter.
 */
export function releaseTargetOf(base: Pick<Base, 'release' | 'settings' | 'isEmulated' | 'firestore' | 'prefix'>): ReleaseTarget {
  const target = base.release ?? releaseOf(base.settings);
  if (!base.isEmulated || 'url' in target || target.service) return target;
  const ledger = `${base.firestore().databaseId}/${base.prefix}`;
  return ledger === '(default)/' ? target : { service: `ptk-${hash(ledger).slice(0, 12)}` };
}
