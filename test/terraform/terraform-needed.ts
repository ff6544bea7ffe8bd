import { endNotRun } from '../support/runner/not-run.ts';
import { findTerraform } from './terraform.ts';

const terraform = findTerraform();

/** The path of the Terraform binary. Skips the current test if Terraform is not installed. */
export const needTerraform = (): string => terraform ?? endNotRun('there is no terraform on PATH');
