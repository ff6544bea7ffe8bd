/** The configuration of the release in the working directory, with its tiers joined into one run. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

interface Project {
  readonly test: { readonly name: string; readonly include: readonly string[] };
}

const configOf: (environment: { mode: string }) => { test: { projects: readonly Project[] } } = (
  await import(pathToFileURL(join(process.cwd(), 'vitest.config.ts')).href)
).default;

const runsIn = (mode: string) =>
  configOf({ mode }).test.projects.flatMap(({ test }) =>
    test.include.map((file) => ({ project: test.name, file })),
  );

/**
 * A file runs in the same projects as in a release run, or otherwise in every project that can run
 * it.
 */
const inTiers = ['quick', 'long', 'release'].flatMap(runsIn);
const runs = [
  ...inTiers,
  ...runsIn('test').filter(({ file }) => !inTiers.some((run) => run.file === file)),
];

/** Keeps the order of the selection. A worker takes its next file only from the same project. */
class SelectionOrder extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return [...Map.groupBy(files, ({ project }) => project.name).values()].flat();
  }
}

// The last call decides the tier that the tests see in their environment.
const config = configOf({ mode: 'release' });

export default {
  ...config,
  test: {
    ...config.test,
    allowOnly: false,
    reporters: ['default'],
    sequence: { sequencer: SelectionOrder },
    projects: config.test.projects.map(({ test }) => ({
      test: {
        ...test,
        include: runs.flatMap(({ project, file }) => (project === test.name ? file : [])),
      },
    })),
  },
};
