import type { DueResult, Scope } from './due-source.ts';

type Parts = {
  due(limit: number): Promise<readonly string[]>;
  /** Runs a record in a slot. `isChanged` resolves after the claim. */
  begin(
    id: string,
    scope: Scope,
    counts: { done: number; failed: number },
  ): { readonly isChanged: Promise<boolean>; readonly ended: Promise<void> };
  inRequest<T>(pass: (scope: Scope) => Promise<T>): Promise<T>;
};

const pageSize = 100;

/** Runs due records within a request. */
export function createRequestPass({ due, begin, inRequest }: Parts) {
  return (): Promise<DueResult> =>
    inRequest(async (scope) => {
      const counts = { done: 0, failed: 0 };
      for (let isLeft = true; isLeft && scope.mayBegin(); ) {
        const page = (await due(pageSize)).map((id) => begin(id, scope, counts));
        const changes = await Promise.all(
          page.map(({ ended, isChanged }) => ended.then(() => isChanged)),
        );
        isLeft = page.length === pageSize && changes.includes(true);
      }
      return { ...counts, more: !scope.mayBegin() };
    });
}
