import { withAttempts } from './attempts.ts';
import { listOf } from './decide-project.ts';
import type { Deployment } from './deployment.ts';
import type { Project } from './project.ts';
import type { Note, Step } from './steps.ts';

export type CleanupParts = {
  readonly project: Project;
  readonly deployment: Deployment;
  /** The pause before each repeated attempt. */
  readonly pauseMs: number;
  readonly signal: AbortSignal;
};

/** The steps that end every run. Only Terraform deletes, and only what is in the run's state. */
export function cleanupOf({ project, deployment, pauseMs, signal }: CleanupParts): readonly Step[] {
  /** Firestore can reject concurrent index changes, and Google's lists lag behind a deletion. */
  const withRetry = (work: () => Promise<void>) => (note: Note) =>
    withAttempts({ maxCount: 2, pauseMs, signal, note }, work);

  async function destroy() {
    if (deployment.hasResources()) await deployment.destroy(signal);
  }

  /** Google may finish a creation that Terraform had given up, and that the state therefore lacks. */
  async function findLeftovers() {
    const found = await project.toolkitResources();
    if (found.length > 0)
      throw new Error(`These resources are not in the state. Delete them:\n${listOf(found)}`);
  }

  return [
    { name: 'destroy', run: withRetry(destroy) },
    { name: 'leftovers', needs: 'destroy', run: withRetry(findLeftovers) },
  ];
}
