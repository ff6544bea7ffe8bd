import { readFileSync } from 'node:fs';
import type { Cloud } from '../provider/cloud.ts';
import { alertRules } from './alerts.ts';
import { apiRules } from './apis.ts';
import { cacheRules } from './cache.ts';
import { deadLetterRules } from './dead-letters.ts';
import { dispatchLimitRules } from './dispatch-limits.ts';
import { environmentRules } from './environment.ts';
import { firstApplyRules } from './first-apply.ts';
import { grantRules } from './grants.ts';
import { identityRules } from './identities.ts';
import { type Definitions, indexRules } from './indexes.ts';
import { memoryRules } from './memory.ts';
import { namedResourceRules } from './named-resources.ts';
import { storeRules } from './stores.ts';
import { subscriptionRules } from './subscriptions.ts';
import { type Rule, type Shown, worldOf } from './world.ts';

const definitions = JSON.parse(
  readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
) as Definitions;

/** The rules that every applied deployment must satisfy, whatever its variables. */
export const rules: readonly Rule[] = [
  ...deadLetterRules,
  ...subscriptionRules,
  ...identityRules,
  ...grantRules,
  ...environmentRules,
  ...namedResourceRules,
  ...storeRules,
  ...cacheRules,
  ...apiRules,
  ...firstApplyRules,
  ...alertRules,
  ...dispatchLimitRules,
  ...memoryRules,
  ...indexRules(definitions),
];

/** The findings of every rule on a state or a plan. */
export function violationsIn(shown: Shown, cloud: Cloud): readonly string[] {
  const world = worldOf(shown, cloud.outside());
  return rules.flatMap(({ findings }) => findings(world));
}
