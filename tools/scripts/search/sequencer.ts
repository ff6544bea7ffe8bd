import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * A search usually ends before all files have run, so each search takes them in another order. The
 * simulator finds the most faults for its time, and always comes first.
 */
export class SearchSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isSimulator = ({ moduleId }: TestSpecification) =>
      moduleId.endsWith('test/simulate/e2e/simulate.search.test.ts');
    return files
      .map((file) => ({ file, rank: isSimulator(file) ? -1 : Math.random() }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ file }) => file);
  }
}
