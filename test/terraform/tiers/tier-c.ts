import { type Case, projectId } from '../cases.ts';
import { deadLetters } from '../dead-letters.ts';
import { missingGrants, unusedGrants } from '../grants-used.ts';
import { startStage } from '../hooks/stage.ts';
import { text } from '../provider/values.ts';
import { rarePaths } from '../rare-paths.ts';
import { storedRetries } from '../stored-retries.ts';
import { traffic } from '../traffic.ts';
import { copyOf } from '../workspace.ts';
import { type Check, type Lived, lineOf, type Say, together } from './check.ts';
import { deploymentOf } from './deployment.ts';

/**
 * The toolkit on what Terraform made of a tree: each case is applied into the emulators, messages
 * go through, everything is destroyed.
 */
export async function tierC(
  binary: string,
  tree: string,
  cases: readonly Case[],
  seed: number,
  say: Say = () => {},
): Promise<Lived> {
  const lives: Lived[] = [];
  for (const one of cases) {
    const lived = await live(binary, tree, one, seed);
    say(lineOf(`${one.name}, with messages`, lived));
    lives.push(lived);
  }
  return together(lives);
}

async function live(binary: string, tree: string, one: Case, seed: number): Promise<Lived> {
  const check = (name: string, findings: readonly string[]): Check => ({
    tier: 'C',
    name: `${one.name}: ${name}`,
    findings,
  });
  const attempt = async (name: string, run: () => Promise<readonly string[]>): Promise<Check> => {
    try {
      return check(name, await run());
    } catch (error) {
      return check(name, [error instanceof Error ? error.message : String(error)]);
    }
  };
  const workspace = copyOf(tree);
  const stage = await startStage({
    projectId,
    seed,
    existing: one.existing ?? [],
    cloudSql: one.cloudSql,
  });
  try {
    const deployment = deploymentOf(binary, workspace.root, one, stage.provider);
    const refused = [...(await deployment.init()), ...(await deployment.apply())];
    const applied = stage.cloud.all().length;
    const checks = [check('it is applied, and its deployables start', refused)];
    let messagesThrough = 0;
    let changes: readonly string[] = [];
    if (refused.length === 0) {
      const state = await deployment.state();
      const { outputs } = state;
      const password = stage.cloudSql?.postgres.password;
      if (password)
        checks.push(
          check(
            'the password of the database is in neither the state nor the log',
            JSON.stringify([state, stage.log]).includes(password) ? ['it is there'] : [],
          ),
        );
      changes = await deployment.changes();
      checks.push(
        check('what is there is what Terraform has', changes),
        await attempt('messages go through', async () => {
          messagesThrough = await traffic({ projectId, outputs, stage });
          return [];
        }),
        await attempt('what can never be handled is kept with the dead letters', () =>
          deadLetters({ projectId, outputs, stage }),
        ),
        await attempt('replaced, recurring and unreadable tasks are handled', () =>
          rarePaths({ projectId, outputs, stage }).then(() => []),
        ),
        await attempt('a failed message is stored, and retried by a task', () =>
          storedRetries({ projectId, outputs, stage }).then(() => []),
        ),
        await attempt('every schedule is answered', async () => {
          const jobs = stage.cloud
            .all('google_cloud_scheduler_job')
            .map(({ values }) => text(values.name));
          const { fifo_out: fifoOut } = outputs.topics as Record<string, string>;
          if (fifoOut && jobs.length === 0) return ['the fifo function has no schedule'];
          const answers = await Promise.all(
            jobs.map(async (job) => ({ job, ...(await stage.fire(job)) })),
          );
          return answers
            .filter(({ status }) => status !== 200)
            .map(
              ({ job, status, text: body }) =>
                `${job} is answered ${status}: ${body.slice(0, 300)}`,
            );
        }),
        check(
          'every function takes its own calls',
          stage.fronts.size === 0 ? ['there is no function'] : refusals(stage.fronts),
        ),
        check('no call lacked a grant', missingGrants(stage)),
        check('every grant was used', unusedGrants(stage)),
      );
    }
    checks.push(check('destroy', await deployment.destroy()));
    const { pubsub } = stage.emulator;
    const real = [...pubsub.topics(), ...pubsub.subscriptions()].map(
      ({ name }) => `${name} is in the emulator`,
    );
    const left = [...(await deployment.leftovers()), ...real];
    checks.push(check('nothing is left', left));
    return {
      checks,
      applied,
      secondPlanChanges: changes.length,
      leftAfterDestroy: left.length,
      messagesThrough,
    };
  } finally {
    await stage.close();
    workspace.remove();
  }
}

const refusals = (
  fronts: ReadonlyMap<string, { readonly counts: ReadonlyMap<string, number> }>,
): readonly string[] =>
  [...fronts].flatMap(([name, { counts }]) =>
    [...counts]
      .filter(([reason]) => reason !== 'passed')
      .map(([reason, times]) => `${name} refused ${times} requests: ${reason}`),
  );
