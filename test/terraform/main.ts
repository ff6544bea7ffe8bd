import { parseArgs } from 'node:util';
import build from '../support/build.ts';
import { seed as defaultSeed, seedOf } from '../support/seed.ts';
import {
  casesOf,
  everyFeatureCase,
  postgresCase,
  redisCase,
  releaseFunctionCase,
} from './cases.ts';
import { plantedFaults } from './planted.ts';
import { findTerraform } from './terraform.ts';
import { failed, type Lived, type Tier, together } from './tiers/check.ts';
import { createPlanting } from './tiers/planting.ts';
import { tierA } from './tiers/tier-a.ts';
import { tierB, treeOfRepository } from './tiers/tier-b.ts';
import { tierC } from './tiers/tier-c.ts';

/**
 * `npm run test:terraform [-- --seed N]`: every tier that this machine can run, and the planted
 * faults of these.
 */
process.env.METADATA_SERVER_DETECTION ??= 'none';
const { values } = parseArgs({ options: { seed: { type: 'string' } } });
const seed = values.seed === undefined ? defaultSeed : seedOf(values.seed);
console.log(`seed ${seed}`);
build();
const terraform = findTerraform();
const say = (line: string) => console.log(line);
const lives: Lived[] = [];
const end = (tier: Tier, lived: Lived) => {
  lives.push(lived);
  say(`tier ${tier}: ${lived.checks.length} checks, ${failed(lived.checks).length} failed`);
  for (const { name, findings } of failed(lived.checks))
    say(
      `  ${name}\n${findings.map((finding) => `    ${finding.replaceAll('\n', '\n    ')}`).join('\n')}`,
    );
};

end('A', { ...together([]), checks: await tierA(treeOfRepository) });
if (terraform) {
  end('B', await tierB(terraform, treeOfRepository, casesOf(treeOfRepository), say));
  end(
    'C',
    await tierC(
      terraform,
      treeOfRepository,
      [everyFeatureCase, releaseFunctionCase, redisCase, postgresCase],
      seed,
      say,
    ),
  );
} else say('tiers B and C did not run: there is no terraform on PATH');

const planting = createPlanting(terraform);
const planted = plantedFaults.filter(({ tier }) => tier === 'A' || terraform !== undefined);
let caught = 0;
for (const fault of planted) {
  const reason = await planting
    .missed(fault)
    .catch((error: unknown) => (error instanceof Error ? error.message : String(error)));
  if (reason === undefined) caught += 1;
  say(
    `planted, and ${reason === undefined ? '' : 'not '}found by tier ${fault.tier}: ${fault.kind}${reason ? `\n    ${reason}` : ''}`,
  );
}
await planting.close();
say(
  `planted faults: ${caught} of ${planted.length} found${planted.length < plantedFaults.length ? `; ${plantedFaults.length - planted.length} need terraform` : ''}`,
);

const { checks, ...figures } = together(lives);
const ofTier = (tier: Tier) => checks.filter((check) => check.tier === tier).length;
const failures = failed(checks).length;
const counts = {
  tierA: ofTier('A'),
  tierB: ofTier('B'),
  tierC: ofTier('C'),
  failed: failures,
  planted: planted.length,
  caught,
};
say(JSON.stringify({ terraform: { ...counts, ...figures } }));
process.exit(failures > 0 || caught < planted.length ? 1 : 0);
