import { system } from '../../../src/shared/core/time.ts';
import type { Deployment, Fault } from '../case.ts';
import { type Application, openApplication } from './application.ts';
import { subscribe } from './handlers.ts';
import { runPublisher } from './publishers.ts';
import { clock, runTimers, setTime, untilIdle } from './time.ts';

export type Commands = ReturnType<typeof createCommands>;

/**
 * The commands that the controlling process can send to a worker. One worker hosts many test cases,
 * because processes are costly.
 */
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
    /**
     * Pauses the next handler whose key is recorded only in its open transaction, until `release`.
     */
    hold: (id: string) => applicationOf(id).hold.begin(),
    release: (id: string) => applicationOf(id).hold.release(),
    /** Resumes a test case that has stopped at its fault injection point. */
    resume: (id: string) => applicationOf(id).steps.resume(),
    /** Starts or continues this worker's share of the publishers. */
    publish(id: string, share = 0, shares = 1): void {
      const application = applicationOf(id);
      for (const [index, operations] of application.scenario.publishers.entries())
        if (index % shares === share) void runPublisher(application, operations);
    },
    redirect: (id: string, port: number) => applicationOf(id).database.redirect?.(port),
    /**
     * Starts closing without waiting, because closing may need the clock to advance. A journal
     * entry reports the end.
     */
    close(id: string): void {
      void applicationOf(id).close();
      applications.delete(id);
    },
  };
}
