export type Tier = 'A' | 'B' | 'C';

/** One thing that was looked at. Without findings it holds. */
export type Check = {
  readonly tier: Tier;
  readonly name: string;
  readonly findings: readonly string[];
};

export const failed = (checks: readonly Check[]): readonly Check[] =>
  checks.filter(({ findings }) => findings.length > 0);

/** What became of deployments, from their first plan to their end. */
export type Lived = {
  readonly checks: readonly Check[];
  readonly applied: number;
  readonly secondPlanChanges: number;
  readonly leftAfterDestroy: number;
  readonly messagesThrough: number;
};

const figures = ['applied', 'secondPlanChanges', 'leftAfterDestroy', 'messagesThrough'] as const;

export function together(lives: readonly Lived[]): Lived {
  const sums = figures.map((figure) => [
    figure,
    lives.reduce((sum, lived) => sum + lived[figure], 0),
  ]);
  return {
    checks: lives.flatMap(({ checks }) => checks),
    ...(Object.fromEntries(sums) as Omit<Lived, 'checks'>),
  };
}

/** Takes a line about what has just run. */
export type Say = (line: string) => void;

/** One deployment in a line. */
export function lineOf(
  name: string,
  { checks, applied, secondPlanChanges, leftAfterDestroy, messagesThrough }: Lived,
): string {
  const failures = failed(checks).length;
  const all = [
    `${applied} resources applied`,
    `${secondPlanChanges} changes in a second plan`,
    messagesThrough > 0 ? `${messagesThrough} messages through` : '',
    `${leftAfterDestroy} left after destroy`,
    failures > 0 ? `${failures} checks failed` : '',
  ];
  return `${name}: ${all.filter((part) => part !== '').join(', ')}`;
}
