import { accessFaults } from './planted/access.ts';
import { alertFaults } from './planted/alerts.ts';
import { changeFaults } from './planted/changes.ts';
import { nameFaults } from './planted/names.ts';
import { settingFaults } from './planted/settings.ts';
import { textFaults } from './planted/text.ts';
import type { Planted } from './trees.ts';

/** Each is found by the tier that it names: with Terraform what only a deployment shows. */
export const plantedFaults: readonly Planted[] = [
  ...textFaults,
  ...accessFaults,
  ...settingFaults,
  ...nameFaults,
  ...alertFaults,
  ...changeFaults,
];
