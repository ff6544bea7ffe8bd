import { each, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { successesHaveEffects } from './command-effects.ts';
import { commitsOncePerReplay } from './commits.ts';
import { warnsAboutOrder } from './order-warnings.ts';
import { isFinished, type Outcome } from './outcome.ts';
import { keepsItsPlace } from './unreadable-messages.ts';
import { viewsAreTrue } from './view-guarantees.ts';

const endsClean = (outcome: Outcome) =>
  together(
    each(
      outcome.plan.items,
      (item) => !isFinished(outcome, item) && `${item.id} was neither handled nor discarded`,
    ),
    each(outcome.findings, (finding) => `a finding is left: ${finding}`),
    each(Object.entries(outcome.left), ([what, count]) => count > 0 && `${what} left: ${count}`),
  );

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A message commits at most once before the first replay that covers it, and once from each such replay to the next',
    check: commitsOncePerReplay,
  },
  {
    row: 'No view offers a handled message for a retry, or calls a dead or waiting message done or cancelled',
    check: viewsAreTrue,
  },
  {
    row: 'Once the cause is fixed, following the advice ends with every message handled or discarded, and no finding',
    check: endsClean,
  },
  { row: 'A message that cannot be read keeps its place in its stream', check: keepsItsPlace },
  { row: 'Advice that changes the order says so beforehand', check: warnsAboutOrder },
  { row: 'A command that reports success has had its effect', check: successesHaveEffects },
];
