import type { CauseGroup } from '../../operator/diagnosis/decide-groups.ts';
import { titles } from '../../operator/diagnosis/titles.ts';
import type { Badges } from '../../operator/reports/badges.ts';
import type { Count } from '../../shared/backends/store/inspection.ts';
import {
  type Cause,
  type Problem,
  type ProblemGroup,
  stateOfCause,
} from '../../shared/core/diagnosis.ts';

/**
 * A group of problems with its size. `total` is `undefined` if only some of the problems were read
 * and no index can count them all.
 */
export type CountedGroup = ProblemGroup & {
  readonly title: string;
  readonly total: Count | undefined;
};

/** The categories of problems whose total the database can count. Each may cover several causes. */
const kinds: readonly {
  readonly title: string;
  readonly badge: 'blocked' | 'hung' | 'retrying' | 'unpublished' | 'overdue';
  has(cause: Cause): boolean;
}[] = [
  { title: 'Blocked streams', badge: 'blocked', has: (cause) => stateOfCause[cause] === 'blocked' },
  {
    title: 'Long-running or hung handlers',
    badge: 'hung',
    has: (cause) => stateOfCause[cause] === 'hung',
  },
  {
    title: 'Retrying messages',
    badge: 'retrying',
    has: (cause) => stateOfCause[cause] === 'retrying',
  },
  { title: titles.unpublished, badge: 'unpublished', has: (cause) => cause === 'unpublished' },
  {
    title: titles.overdue,
    badge: 'overdue',
    has: (cause) => cause === 'overdue' || cause === 'release-failed',
  },
];

/**
 * Adds a total to each group of problems. If only some problems of a category were read, the
 * category's groups are merged into one, which gets the total that the database has counted.
 */
export function countedGroups(
  groups: readonly ProblemGroup[],
  badges: Pick<Badges, (typeof kinds)[number]['badge']>,
): CountedGroup[] {
  return groups.flatMap((group) => {
    const kind = kinds.find(({ has }) => has(group.cause));
    const all = groups.filter(({ cause }) => kind?.has(cause));
    const problems = all.flatMap((one) => one.problems);
    const total = kind && all.some(({ isMore }) => isMore) ? badges[kind.badge] : undefined;
    if (kind && total && total.count >= problems.length) {
      const isMore = total.isMore || total.count > problems.length;
      return group === all[0] ? { ...group, problems, isMore, title: kind.title, total } : [];
    }
    const listed = { count: group.problems.length, isMore: false };
    return { ...group, title: titles[group.cause], total: group.isMore ? undefined : listed };
  });
}

/**
 * One panel on the overview page: messages and streams grouped by a shared cause, and the problems
 * that belong to no group.
 */
export type Panel = CountedGroup & {
  readonly groups: readonly CauseGroup[];
  readonly others: readonly Problem[];
};

/**
 * Builds the overview's panels. Each group of messages or streams goes into the panel of its cause,
 * even if no member of the group was diagnosed individually.
 */
export function panelsOf(
  diagnosed: readonly ProblemGroup[],
  { groups, others }: Pick<Panel, 'groups' | 'others'>,
  badges: Parameters<typeof countedGroups>[1],
): Panel[] {
  const undiagnosed = [...new Set(groups.map(({ cause }) => cause.reason))]
    .filter((cause) => !diagnosed.some((one) => one.cause === cause))
    .map((cause) => ({ cause, problems: [], isMore: true }));
  const counted = countedGroups([...diagnosed, ...undiagnosed], badges);
  const panelOf = ({ cause: { reason } }: CauseGroup) =>
    counted.find(({ cause }) => cause === reason) ??
    counted.find(({ cause }) => stateOfCause[cause] === stateOfCause[reason]);
  return counted
    .map((panel) => ({
      ...panel,
      groups: groups.filter((group) => panelOf(group) === panel),
      others: panel.problems.filter((problem) => others.includes(problem)),
    }))
    .filter((panel) => panel.groups.length + panel.others.length > 0);
}
