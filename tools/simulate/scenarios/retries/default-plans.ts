import { choicesOf } from '../../engine/fault-plan.ts';
import type { Item, Plan, Step } from './plan.ts';
import { limitOf } from './policy.ts';

/**
 * In a fifth of the plans, the only subscription has neither `retry` nor, mostly, `onPoison`. One
 * of its messages fails, cannot be read or crashes for about as long as the defaults allow.
 */
export function withDefaultPolicy<Given extends Plan>(plan: Given): Given {
  const { pick, isBelow, below } = choicesOf(plan.seed, 'default policy');
  const [first] = plan.setup.subscribers;
  if (!first || !isBelow(0.2)) return plan;
  const { retry: _, ...rest } = first;
  const subscriber = { ...rest, hasNoOnPoison: isBelow(0.75) };
  const isInStream = isBelow(0.6);
  const kept = plan.items.slice(0, 4).map((item) => {
    const { orderingKey: _, ...unordered } = item;
    return isInStream && isBelow(0.8) ? { ...unordered, stream: 's' } : item;
  });
  const chosen = kept[below(kept.length)];
  const stepsOf = (item: Item): readonly Step[] => {
    if (item !== chosen) return item.steps[first.name]?.filter((one) => !('repeats' in one)) ?? [];
    const kind = pick('fail', 'crash', item.stream ? 'unreadable' : 'fail');
    const more = kind === 'crash' ? 12 : pick(-1, 0, 2, 2);
    return Array.from({ length: limitOf(subscriber, item.stream) + more }, () => ({ kind }));
  };
  const items = kept.map((item) => ({ ...item, steps: { [first.name]: stepsOf(item) } }));
  const hasCrashes = items.some(({ steps }) =>
    steps[first.name]?.some(({ kind }) => kind === 'crash'),
  );
  return { ...plan, setup: { ...plan.setup, subscribers: [subscriber] }, items, hasCrashes };
}
