import { basicProtections } from '../scenarios/basic/protections.ts';
import { cancellationProtections } from '../scenarios/cancellation/protections.ts';
import { isolationProtections } from '../scenarios/isolation/protections.ts';
import { outageProtections } from '../scenarios/outage/protections.ts';
import { recoveryProtections } from '../scenarios/recovery/protections.ts';
import { retriesProtections } from '../scenarios/retries/protections.ts';
import { rolloutProtections } from '../scenarios/rollout/protections.ts';
import { serverlessProtections } from '../scenarios/serverless/protections.ts';
import { servicesProtections } from '../scenarios/services/protections.ts';
import { statusProtections } from '../scenarios/status/protections.ts';
import { teamsProtections } from '../scenarios/teams/protections.ts';
import type { Protection } from './protection.ts';

export const protections: readonly Protection[] = [
  ...basicProtections,
  ...teamsProtections.map((one): Protection => ({ ...one, scenario: 'teams' })),
  ...retriesProtections.map((one): Protection => ({ ...one, scenario: 'retries' })),
  ...serverlessProtections.map((one): Protection => ({ ...one, scenario: 'serverless' })),
  ...rolloutProtections,
  ...servicesProtections.map((one): Protection => ({ ...one, scenario: 'services' })),
  ...outageProtections.map((one): Protection => ({ ...one, scenario: 'outage' })),
  ...recoveryProtections.map((one): Protection => ({ ...one, scenario: 'recovery' })),
  ...isolationProtections.map((one): Protection => ({ ...one, scenario: 'isolation' })),
  ...cancellationProtections.map((one): Protection => ({ ...one, scenario: 'cancellation' })),
  ...statusProtections.map((one): Protection => ({ ...one, scenario: 'status' })),
];
