import { system } from '../../../src/shared/core/time.ts';
import type { Deployment, Fault } from '../case.ts';
import { type Application, openApplication } from './application.ts';
import { subscribe } from './handlers.ts';
import { runPublisher } from './publishers.ts';
import { clock, runTimers, setTime, untilIdle } from './time.ts';

export type Commands = ReturnType<typeof createCommands>;

/** What the driver can ask of a worker. One worker hosts many cases, because processes are costly. */
export function createCommands(worker: string) {
  Object.assign(system.clock, clock);
  const applications = new Map<string, Application>();
  const applicationOf = (id: string) => applications.get(id) as Application;

  return {
    setTime,
    runTimers,
    /** @param receivingIds the cases whose deliveries may still be in transit */
    untilIdle(receivingIds: readonly string[]): Promise<boolean> {
      for (const id of receivingIds) applications.get(id)?.expectDeliveries();
      return untilIdle();
    },
    /** Connects and subscribes. */
    async open(deployment: Deployment, poolSize = 3): Promise<void> {
      const application = await openApplication(deployment, worker, poolSize);
      applications.set(deployment.id, application);
      for (const subscription of deployment.scenario.subscriptions)
        await subscribe(application, subscription);
      application.steps.begin();
    },
    arm: (id: string, fault: Fault) => applicationOf(id).steps.arm(fault),
    /** Holds the next run under a deferred claim, until `release`. */
    hold: (id: string) => applicationOf(id).hold.begin(),
    release: (id: string) => applicationOf(id).hold.release(),
    /** Continues after the step at which the case has stopped. */
    resume: (id: string) => applicationOf(id).steps.resume(),
    /** Starts or continues this worker's share of the publishers. */
    publish(id: string, share = 0, shares = 1): void {
      const application = applicationOf(id);
      for (const [index, operations] of application.scenario.publishers.entries())
        if (index % shares === share) void runPublisher(application, operations);
    },
    redirect: (id: string, port: number) => applicationOf(id).database.redirect?.(port),
    /** Closing may need time to pass, so the journal tells when it has ended. */
    close(id: string): void {
      void applicationOf(id).close();
      applications.delete(id);
    },
  };
}
