import { calmBroker } from '../../engine/environment.ts';
import { choicesOf, isCalm } from '../../engine/fault-plan.ts';
import type { Item, Plan, Step, Subscriber } from './plan.ts';

function withBadWrites(item: Item): Item {
  const replaced = (step: Step): Step =>
    step.kind === 'fail' ? { ...step, kind: 'badWrite' } : step;
  return {
    ...item,
    steps: Object.fromEntries(
      Object.entries(item.steps).map(([name, steps]) => [name, steps.map(replaced)]),
    ),
  };
}

/**
 * One process gets three messages at once. One message crashes the process, perhaps on its last
 * attempt, while the others share its batch or wait for the next batch.
 */
function withCrashInBacklog<Given extends Plan>(plan: Given): Given {
  const { pick } = choicesOf(plan.seed, 'backlog');
  const [attempts, failures, options] = pick<[number, number, Partial<Subscriber>]>(
    [1, 0, { batch: { size: 2, waitMs: 3_000 } }],
    [2, 1, {}],
    [2, 0, { batch: { size: 5, waitMs: 3_000 } }],
  );
  const retry = { attempts, minMs: 1_000, maxMs: 15_000 };
  const subscribers = plan.setup.subscribers
    .slice(0, 1)
    .map(({ batch, concurrency, perSecond, ...rest }) => ({ ...rest, ...options, retry }));
  const steps: Step[] = [{ kind: failures > 0 ? 'fail' : 'crash' }, { kind: 'crash' }];
  const items = plan.items.slice(0, 1).flatMap(({ stream, orderingKey, ...rest }) =>
    [1, 2, 3].map((number) => ({
      ...rest,
      id: `a${number}`,
      steps: { crm: number === 2 ? steps : [] },
    })),
  );
  return {
    ...plan,
    setup: { ...plan.setup, subscribers },
    items,
    skewsMs: [0],
    broker: calmBroker,
    hasCrashes: true,
  };
}

/**
 * Adds timeouts and handlers that hang, or handlers that crash their process, to a third of the
 * plans, and rejected commits to a tenth.
 */
export function withHazards<Given extends Plan>(plan: Given): Given {
  const { pick, isBelow, below } = choicesOf(plan.seed, 'hazards');
  if (!isBelow(1 / 3))
    return isBelow(0.15) ? { ...plan, items: plan.items.map(withBadWrites) } : plan;
  const hazard = pick('hangs', 'hangs', 'crashes', 'crashes', 'both');
  const [hangs, crashes] = [hazard !== 'crashes', hazard !== 'hangs'];
  const subscribers = plan.setup.subscribers.map(
    (subscriber): Subscriber => ({
      ...subscriber,
      ...(isBelow(0.6) && {
        retry: { attempts: pick(1, 2, 3), minMs: pick(1_000, 10_000), maxMs: 15_000 },
      }),
      ...(hangs && {
        timeout: {
          ms: pick(3_000, 15_000, 40_000),
          option: pick('timeoutMs', 'timeoutMs', 'maxRunMs'),
        },
      }),
      ...(hangs && isBelow(0.3) && { concurrency: 1 }),
    }),
  );

  const withStep = (
    item: Item,
    step: Exclude<Step, { readonly kind: 'wait' | 'deadLetter' }>,
  ): Item => {
    const subscriber = subscribers[below(subscribers.length)];
    if (!subscriber) return item;
    const steps = item.steps[subscriber.name] ?? [];
    // After a wait or a failure, the message comes from the database and not from Pub/Sub.
    const before = steps.slice(0, below(2));
    const rest =
      subscriber.retry && isBelow(0.5)
        ? [{ ...step, repeats: true as const }]
        : [step, ...steps.slice(before.length)];
    return { ...item, steps: { ...item.steps, [subscriber.name]: [...before, ...rest] } };
  };

  const [crashing, hanging] = [below(plan.items.length), below(plan.items.length)];
  const items = plan.items.map((item, index) => {
    if (crashes && index === crashing) return withStep(item, { kind: 'crash' });
    if (!hangs || (index !== hanging && isBelow(0.8))) return item;
    return withStep(item, { kind: 'hang', afterwards: pick('throws', 'returns', 'hangs') });
  });
  if (hazard === 'crashes' && isCalm(plan) && choicesOf(plan.seed, 'has backlog').isBelow(0.5))
    return withCrashInBacklog(plan);
  // Messages that arrive together are running or waiting when one of them crashes.
  const atMs = crashes && isBelow(0.5) ? Math.min(...items.map((item) => item.atMs)) : undefined;
  const timed = items.map((item) => ({ ...item, atMs: atMs ?? item.atMs }));
  return { ...plan, setup: { ...plan.setup, subscribers }, items: timed, hasCrashes: crashes };
}
