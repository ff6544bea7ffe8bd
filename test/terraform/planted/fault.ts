import {
  type Case,
  everyFeatureCase,
  handlerLessCase,
  routesCase,
  usedProjectCase,
} from '../cases.ts';
import type { Edit } from '../workspace.ts';

/** A mistake that somebody could make in `terraform/`, and the check that must find it. */
export type Planted = {
  readonly kind: string;
  /** The deployment that shows the fault, if the check needs one. The default is `everyFeature`. */
  readonly deployment?: keyof typeof deployments;
  readonly edits: readonly Edit[];
  /**
   * - `lint`: the checks in `hcl/`
   * - `validate`: `terraform validate` with Google's provider
   * - `plan`: an error of the next plan of an applied deployment
   * - `rules`: the checks in `rules/`, on the result of that plan
   * - `apply`: those checks on the state after an apply, or a further plan that is not empty
   */
  readonly foundBy: 'lint' | 'validate' | 'plan' | 'rules' | 'apply';
  /** Matches the expected finding. */
  readonly says: RegExp;
};

export const deployments = {
  everyFeature: everyFeatureCase,
  handlerLess: handlerLessCase,
  routes: routesCase,
  usedProject: usedProjectCase,
} as const satisfies Record<string, Case>;
