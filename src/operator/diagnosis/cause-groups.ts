import type { ShownFailure } from '../../shared/core/diagnosis.ts';
import type { Failure } from '../../shared/core/errors.ts';
import { hash } from '../../shared/core/message.ts';

/** Errors that differ only in their message or stack have the same id. */
export function causeIdOf(reason: string, failure: Failure | undefined): string {
  const { name = '', code = '', causes = [], place = '' } = failure ?? {};
  return hash(JSON.stringify([reason, name, code, causes, place])).slice(0, 12);
}

/** A group does not compare the stored texts of its errors. Empty if that hides nothing. */
export const textCaveatOf = ({
  cause,
  count,
}: {
  readonly cause: { readonly failure: ShownFailure | undefined };
  readonly count: number;
}): string => (cause.failure?.isTextOmitted && count > 1 ? ' (their error texts may differ)' : '');

/** How many members of a group are named. */
export const mostExamples = 5;

type Member = {
  readonly consumer: string;
  readonly cause: { readonly id: string };
  readonly sinceMs: number;
};

export type Grouped<One extends Member> = Pick<One, 'consumer' | 'cause'> & {
  readonly count: number;
  readonly oldestAtMs: number;
  readonly latestAtMs: number;
  readonly members: readonly One[];
};

/** One group for each consumer and cause, the largest first. */
export function groupByCause<One extends Member>(all: readonly One[]): Grouped<One>[] {
  return [...Map.groupBy(all, ({ cause, consumer }) => `${cause.id} ${consumer}`)]
    .sort(([a, one], [b, other]) => other.length - one.length || (a < b ? -1 : 1))
    .flatMap(([, members]) =>
      members.slice(0, 1).map(({ consumer, cause, sinceMs }) => ({
        consumer,
        cause,
        count: members.length,
        oldestAtMs: members.reduce((least, one) => Math.min(least, one.sinceMs), sinceMs),
        latestAtMs: members.reduce((most, one) => Math.max(most, one.sinceMs), sinceMs),
        members,
      })),
    );
}
