import type { PushLimits } from '../../emulator/pubsub/push-limits.ts';
import type { Emulator } from '../../emulator/server.ts';
import { textOf } from '../../shared/core/errors.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Log } from '../../shared/core/ports.ts';
import { concurrency, type Deployment, functionsOf } from '../../stack/decide-deployment.ts';
import { hostDeployables } from '../../stack/deployables.ts';
import { createResources } from '../../stack/resources.ts';
import type { DevEvent } from './lines.ts';
import { type Schedule, startSchedule } from './schedule.ts';
import { watchedSink } from './watched-sink.ts';

type StackParts = {
  readonly emulator: Emulator;
  /**
   * The emulator's limits on concurrent pushes. They hold back all pushes until `run` is called.
   */
  readonly pushLimits: PushLimits;
  readonly env: Environment;
  readonly log: Log;
  readonly report: (event: DevEvent) => void;
};

const tickMs = 5_000;

/** Deploys the functions on an emulator. No message is delivered before `run`. */
export async function deployStack(
  deployment: Deployment,
  { emulator, pushLimits, env, log, report }: StackParts,
) {
  const fullName = (name: string) => fullSubscriptionName(name, deployment.project);
  const all = functionsOf(deployment);
  const functions = all.filter(({ isActive }) => isActive).map(({ name }) => name);
  const setOpen = (name: string, isOpen: boolean) =>
    pushLimits.set(fullName(name), isOpen ? concurrency : 0);
  let schedule: Schedule | undefined;

  const onEvent = (event: DevEvent) => {
    report(event);
    if (!('sink' in event) || !schedule) return;
    setOpen(event.sink.route, event.sink.state === 'up');
    schedule.runNow();
  };
  const host = await hostDeployables(deployment, {
    emulator,
    log,
    isOpen: (name) => pushLimits.of(fullName(name)) > 0,
    watch: (route, sink) => watchedSink(route, sink, onEvent),
  });

  const restoreAfterReset = async () => {
    const existing = emulator.pubsub.subscriptions().map(({ name }) => name);
    if (functions.every((name) => existing.includes(fullName(name)))) return;
    await createResources(env, host.resources);
    if (deployment.redis)
      log.warn(
        {},
        'a reset does not empty Redis, so dedup still drops the keys that it has seen; to start over, restart dev without its data folder',
      );
  };
  const logged = (job: () => Promise<unknown>) => () =>
    job().catch((error: unknown) => {
      if (schedule) log.warn({ reason: textOf(error) }, 'scheduled job failed');
    });

  return {
    run(): void {
      host.serveTasks();
      for (const { name } of all) setOpen(name, false);
      for (const name of functions) {
        // Redeliver an earlier run's unanswered pushes now, without waiting for their ack deadline.
        emulator.pubsub.expedite(fullName(name));
        setOpen(name, true);
      }
      pushLimits.releaseOthers();
      schedule = startSchedule(tickMs, [...host.jobs, restoreAfterReset].map(logged));
    },
    async stop(): Promise<void> {
      schedule?.stop();
      schedule = undefined;
      for (const name of functions) setOpen(name, false);
      await host.stop();
    },
  };
}
