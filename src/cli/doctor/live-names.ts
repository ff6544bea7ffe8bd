import type { ProbeRun } from '../../shared/backends/store/probes.ts';

/**
 * The names of everything that one run of `doctor --live` creates. The run's own name also serves
 * as its consumer name.
 */
export const namesOf = ({ name }: Pick<ProbeRun, 'name'>) => ({
  /** The name of the temporary topic and of its subscription. */
  topic: `${name}-probe`,
  once: `${name}-once`,
  ordered: `${name}-ordered`,
  committed: `${name}-committed`,
  unordered: `${name}-unordered`,
  delayed: `${name}-delayed`,
  cancelled: `${name}-cancelled`,
  poison: `${name}-poison`,
});
