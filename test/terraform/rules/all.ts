import { readFileSync } from 'node:fs';
import { alertRules } from './alerts.ts';
import { apiRules } from './apis.ts';
import { cacheRules } from './cache.ts';
import { deadLetterRules } from './dead-letters.ts';
import { environmentRules } from './environment.ts';
import { firstApplyRules } from './first-apply.ts';
import { grantRules } from './grants.ts';
import { identityRules } from './identities.ts';
import { type Definitions, indexRules } from './indexes.ts';
import { memoryRules } from './memory.ts';
import { paceRules } from './pace.ts';
import { storeRules } from './stores.ts';
import { subscriptionRules } from './subscriptions.ts';
import { toldRules } from './told.ts';
import type { Rule } from './world.ts';

const definitions = JSON.parse(
  readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
) as Definitions;

/** What must hold of everything that was applied, whatever the variables were. */
export const rules: readonly Rule[] = [
  ...deadLetterRules,
  ...subscriptionRules,
  ...identityRules,
  ...grantRules,
  ...environmentRules,
  ...toldRules,
  ...storeRules,
  ...cacheRules,
  ...apiRules,
  ...firstApplyRules,
  ...alertRules,
  ...paceRules,
  ...memoryRules,
  ...indexRules(definitions),
];
