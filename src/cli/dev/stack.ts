import type { PushLimits } from '../../emulator/pubsub/push-limits.ts';
import type { Emulator } from '../../emulator/server.ts';
import { textOf } from '../../shared/core/errors.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Log } from '../../shared/core/ports.ts';
import {
  concurrency,
  delay,
  project,
  releasedQueues,
  resourcesOf,
  tickMs,
} from '../../stack/decide-deployment.ts';
import type { Route } from '../../stack/decide-names.ts';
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
  readonly routes: readonly Route[];
  readonly log: Log;
  readonly report: (event: DevEvent) => void;
};

const fullName = (subscription: string) => fullSubscriptionName(subscription, project);

/** Deploys the routes and the delay function on an emulator. No message is delivered before `run`. */
export async function deployStack({ emulator, pushLimits, env, routes, log, report }: StackParts) {
  const functions = [delay, ...routes.filter(({ isActive }) => isActive)].map(({ name }) => name);
  const setOpen = (name: string, isOpen: boolean) =>
    pushLimits.set(fullName(name), isOpen ? concurrency : 0);
  let schedule: Schedule | undefined;

  const onEvent = (event: DevEvent) => {
    report(event);
    if (!('sink' in event) || !schedule) return;
    setOpen(event.sink.route, event.sink.state === 'up');
    schedule.runNow();
  };
  const host = await hostDeployables({
    env,
    log,
    isOpen: (name) => pushLimits.of(fullName(name)) > 0,
    watch: (route, sink) => watchedSink(route, sink, onEvent),
  });
  const resources = resourcesOf(routes, host.origin);
  await createResources(env, resources);
  const jobs = await host.start(routes);

  const restoreAfterReset = async () => {
    const existing = emulator.pubsub.subscriptions().map(({ name }) => name);
    if (!functions.every((name) => existing.includes(fullName(name))))
      await createResources(env, resources);
  };
  const logged = (job: () => Promise<unknown>) => () =>
    job().catch((error: unknown) => {
      if (schedule) log.warn({ reason: textOf(error) }, 'scheduled job failed');
    });

  return {
    run(): void {
      // Register as a standby, so that a user's program that handles tasks of these queues gets
      // them first. Its delayed messages may be in another database.
      const scope = { queues: releasedQueues, service: '', standby: true };
      emulator.tasks.serveAppEngine(host.origin, scope);
      for (const { name } of routes) setOpen(name, false);
      for (const name of functions) {
        // Redeliver an earlier run's unanswered pushes now, without waiting for their ack deadline.
        emulator.pubsub.expedite(fullName(name));
        setOpen(name, true);
      }
      pushLimits.releaseOthers();
      schedule = startSchedule(tickMs, [...jobs, restoreAfterReset].map(logged));
    },
    async stop(): Promise<void> {
      schedule?.stop();
      schedule = undefined;
      emulator.tasks.leaveAppEngine(host.origin);
      for (const name of functions) setOpen(name, false);
      await host.stop();
    },
  };
}
