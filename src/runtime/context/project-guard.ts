import type { TaskQueues } from '../../shared/backends/google/task-queues.ts';
import type { Store } from '../../shared/backends/store/store.ts';
import { HeldError } from '../../shared/core/denials.ts';
import { invalid } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { projectOf } from '../../shared/core/names.ts';
import type { Log, Publisher, System } from '../../shared/core/ports.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { renewEveryMs } from '../../shared/registry/decide.ts';
import {
  heldAdvice,
  heldFor,
  heldReason,
  type ProjectUse,
} from '../../shared/registry/decide-sharing.ts';
import { type ProjectUpdate, updateProjects } from '../../shared/registry/projects.ts';
import type { Config } from '../config/config.ts';

type Parts = {
  readonly store: { (): Promise<Store<unknown>>; current(): unknown };
  readonly system: System;
  readonly log: Log;
};

/** The topics and queues that a process was given, and so did not find in the database. */
const configuredNames = ({ settings, delays, wakeUps, deadLetterTopic = '' }: Config) => [
  deadLetterTopic,
  settings.SINK.replace(/^topic:/, ''),
  settings.FIFO_LANE_TOPIC,
  delays.finalTopic,
  ...delays.targets,
  ...delays.queues,
  ...delays.drainingQueues,
  ...wakeUps.queues,
];

/**
 * Keeps a process on a copy of a database from acting on the original's resources. It reads nothing
 * until it meets another project.
 */
export interface ProjectGuard {
  /** Acts on a resource whose name may come from the database. @throws HeldError, STORE_UNAVAILABLE */
  actOn<T>(name: string, act: () => Promise<T>): Promise<T>;
  /** The publisher, with each topic checked by `actOn`. */
  publisher(publisher: Publisher): Publisher;
  /** The queues, with each new or deleted task checked by `actOn`. */
  tasks(tasks: TaskQueues): TaskQueues;
  /** Whether this process has held any work. */
  hasHeld(): boolean;
  /** The project for which a name is held, as of the last read. */
  heldFor(name: string): string | undefined;
  /** Reads the projects for `heldFor`, and writes nothing. */
  read(): Promise<readonly ProjectUse[]>;
  /** Records this project, and the others before their registrations are replaced. */
  join(): Promise<readonly ProjectUse[]>;
  /** Records an operator's confirmation. @throws INVALID_SETTINGS, STORE_UNAVAILABLE */
  allow(allowed: readonly string[]): Promise<void>;
  /** Notes that this program's own code publishes to a topic. */
  usesTopic(name: string): void;
  /**
   * Records the noted topics of other projects. No publish waits for this, because a transaction
   * must not wait for a second connection.
   */
  saveTopics(): void;
  /** The unfinished write of `saveTopics`, if any. */
  saving(): Promise<unknown> | undefined;
}

export function createProjectGuard(config: Config, { store, system, log }: Parts): ProjectGuard {
  const { projectId } = config;
  const configured = new Set(configuredNames(config));
  const topics = new Set<string>();
  const warned = new Set<string>();
  let known: { readonly projects: readonly ProjectUse[]; readonly atMs: number } | undefined;
  let reading: Promise<readonly ProjectUse[]> | undefined;
  let saving: Promise<unknown> | undefined;
  let savedTopics = 0;

  const update = async (how: Pick<ProjectUpdate, 'save' | 'allowed'>) => {
    const projects = await updateProjects(await store(), system, {
      ...how,
      id: projectId,
      topics: [...topics],
      isRelay: config.service.program === 'relay' && config.database === 'postgres',
    });
    known = { projects, atMs: system.clock.nowMs() };
    return projects;
  };

  const isOwn = (name: string): boolean =>
    (projectOf(name) ?? projectId) === projectId || configured.has(name) || topics.has(name);

  const isCleared = (name: string): boolean =>
    isOwn(name) ||
    // Without a database, no name is a stored name.
    store.current() === undefined ||
    (known !== undefined &&
      Math.abs(system.clock.nowMs() - known.atMs) < renewEveryMs &&
      heldFor(name, projectId, known.projects) === undefined);

  const check = async (name: string): Promise<void> => {
    // A stray command must not count as the appearance of its project: the original's next
    // heartbeat would then clear that project in every later copy.
    const isLasting = config.registers || ['relay', 'console'].includes(config.service.program);
    reading ??= update({ save: isLasting ? 'ifSeveral' : 'never' }).finally(() => {
      reading = undefined;
    });
    const original = heldFor(name, projectId, await reading);
    if (original === undefined) return;
    const command = `npx pubsub-toolkit relay --once --project ${quoted(projectId)} --allow-project ${quoted(original)}`;
    const why = `${heldReason(original, projectId)}. ${heldAdvice(command)}`;
    if (!warned.has(original))
      log.warn({ resource: name }, `stored work of another project is held, because ${why}`);
    warned.add(original);
    throw new HeldError(name, `stored work for ${name} is held, because ${why}`);
  };

  const actOn = <T>(name: string, act: () => Promise<T>): Promise<T> =>
    isCleared(name) ? act() : check(name).then(act);

  const saveTopics = (): void => {
    if (savedTopics === topics.size || !config.registers) return;
    savedTopics = topics.size;
    saving = Promise.resolve(saving)
      .then(() => update({ save: 'ifSeveral' }))
      .catch(logFailure(log, 'debug', 'topics of other projects not recorded'));
  };

  return {
    actOn,
    saveTopics,
    hasHeld: () => warned.size > 0,
    saving: () => saving,
    usesTopic(name: string): void {
      if ((projectOf(name) ?? projectId) === projectId) return;
      topics.add(name);
      if (store.current()) saveTopics();
    },
    heldFor: (name: string) =>
      known && !isOwn(name) ? heldFor(name, projectId, known.projects) : undefined,
    read: () => update({ save: 'never' }),
    join: () => update({ save: 'ifUnregistered' }),
    async allow(allowed: readonly string[]): Promise<void> {
      const all = await update({ save: 'never' });
      const others = all.flatMap(({ id }) => (id === projectId ? [] : id));
      const unknown = allowed.find((id) => !others.includes(id));
      if (unknown !== undefined)
        throw invalid(
          `--allow-project is ${JSON.stringify(unknown)}; it must be a project other than ${projectId} that has used this database: ${others.join(', ') || 'there is none'}`,
        );
      await update({ save: 'ifSeveral', allowed });
    },
    publisher: (publisher: Publisher): Publisher => ({
      publish: (topic, messages) => actOn(topic, () => publisher.publish(topic, messages)),
    }),
    tasks: (tasks: TaskQueues): TaskQueues => ({
      ...tasks,
      schedulerFor(release) {
        const scheduler = tasks.schedulerFor(release);
        return {
          ...scheduler,
          schedule: (task) => actOn(task.queue, () => scheduler.schedule(task)),
          remove: (task) => actOn(task.queue, () => scheduler.remove(task)),
        };
      },
    }),
  };
}
