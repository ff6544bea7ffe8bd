import { createHash } from 'node:crypto';
import { searchSize, seed } from '../../../support/runner/seed.ts';

/** The data of a message, which tells `sink.py` how to answer. */
export type Body = {
  readonly id: string;
  readonly route: 'orders' | 'refunds';
  readonly group: string;
  /** The message's position in its group, counted from 1, or 0 if the group is unordered. */
  readonly position: number;
  readonly hasKey: boolean;
  readonly firstAnswer: number | 'disconnect';
  /** Whether the sink leaves calls for this message unanswered until the test kills the route. */
  readonly hangs: boolean;
};

const kinds = [
  { hasOrderingKey: true },
  { hasNumbers: true },
  { hasNumbers: true, hasOrderingKey: true },
  { hasNumbers: true, input: 'ptk-delayed' },
  { hasKey: false },
];
const failures = [500, 400, 401, 404, 429, 'disconnect'] as const;
const positions = [1, 2, 3, 4];
const groupsPerHalf = searchSize({ usual: 40, search: 2_000 }) / positions.length / 2;
/**
 * The longest delay of a test message. It must exceed the time to work off the backlog, or an early
 * delivery could not be detected.
 */
const longestDelayMs = searchSize({ usual: 8_000, search: 90_000 });

function groupOf(index: number, epoch: number) {
  const group = `account-${index}`;
  const random = (purpose: string, limit: number) =>
    createHash('sha256').update(`${seed} ${group} ${purpose}`).digest().readUInt32BE() % limit;
  const chosen = (purpose: string) => 1 + random(purpose, positions.length);
  const route = index % 2 ? 'refunds' : 'orders';
  const { hasKey = true, hasNumbers, hasOrderingKey, input } = kinds[index % kinds.length] ?? {};
  const isLastBeforeKill = index < groupsPerHalf && index >= groupsPerHalf - kinds.length;

  const published = hasKey ? [...positions, chosen('duplicate')] : positions;
  return (hasNumbers ? published.toReversed() : published).map((position) => {
    const id = `${group}/${position}`;
    const hangs = isLastBeforeKill && position === 1;
    const failure = position === chosen('failure') && failures[index % failures.length];
    const isDelayed = position === chosen('delay') && !hangs;
    return {
      topic: input ?? route,
      orderingKey: hasOrderingKey ? group : '',
      attributes: {
        ...(hasKey && { 'ptk-key': id }),
        ...(hasNumbers && {
          'ptk-stream': group,
          'ptk-seq': `${position}`,
          'ptk-epoch': `${epoch}`,
        }),
        ...(input && { 'ptk-target': route }),
      },
      delayMs: isDelayed ? longestDelayMs - random('duration', longestDelayMs / 2) : 0,
      hasAbsoluteTime: index % 3 === 0,
      body: {
        id,
        route,
        group,
        position: hasNumbers || hasOrderingKey ? position : 0,
        hasKey,
        firstAnswer: failure || 204,
        hangs,
      } satisfies Body,
    };
  });
}

/**
 * Plans the messages that `publisher.py` sends. Each route gets groups of every kind, with a
 * duplicate, a delay and a failure. Numbered messages are published in reverse order. When the test
 * kills the route, one call of each kind is hanging.
 */
export function planTraffic(epoch: number) {
  const half = (first: number) =>
    Array.from({ length: groupsPerHalf }, (_, index) => groupOf(first + index, epoch)).flat();
  return { beforeKill: half(0), afterKill: half(groupsPerHalf) };
}
