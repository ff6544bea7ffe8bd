import { accessFaults } from './access.ts';
import { alertFaults } from './alerts.ts';
import { changeFaults } from './changes.ts';
import type { Planted } from './fault.ts';
import { nameFaults } from './names.ts';
import { settingFaults } from './settings.ts';
import { sourceFaults } from './source.ts';

export const plantedFaults: readonly Planted[] = [
  ...sourceFaults,
  ...accessFaults,
  ...settingFaults,
  ...nameFaults,
  ...alertFaults,
  ...changeFaults,
];

export const faultsFoundBy = (check: Planted['foundBy']): readonly Planted[] =>
  plantedFaults.filter(({ foundBy }) => foundBy === check);
