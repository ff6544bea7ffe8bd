import { BaseSequencer, type TestSpecification } from 'vitest/node';

const isLast = ({ project }: TestSpecification) => project.name === 'emulator';

/**
 * Ends a run with the emulator's many short files, which keep every core busy until the long files
 * of the other projects have finished.
 */
export class ShortFilesLast extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).sort((a, b) => Number(isLast(a)) - Number(isLast(b)));
  }
}
