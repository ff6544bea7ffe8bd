import { test } from 'vitest';
import { exampleCases, valkeyExampleCase } from '../cases.ts';
import { functionsWithUnknownVariables, openProject } from './project.ts';

/** These routes call a service that the same apply creates. */
const routesWithUnknownUrl: Readonly<Record<string, readonly string[]>> = {
  'examples/routes': ['ptk-route-billing'],
  'verify-cloud': ['ptk-verify-route-sink'],
};

/**
 * The resources that `terraform destroy` keeps, according to "Destroy" in `terraform/README.md`.
 */
const keptByDestroy = [
  /^appengine\/apps\/[^/]+(\/services\/default\/versions\/live)?$/,
  /^firestore\/projects\/[^/]+\/databases\/[^/]+(\/collectionGroups\/.+)?$/,
];

test.concurrent.for([valkeyExampleCase, ...exampleCases])(
  "$name: Google's provider applies it, plans nothing further, and destroys it",
  { timeout: 1_800_000 },
  async (one, context) => {
    const { expect } = context;
    const { mock, deploymentOf } = await openProject(context);
    const deployment = deploymentOf(one);
    expect(await deployment.init()).toEqual([]);

    const { refused, shown } = await deployment.foreseen();
    expect(refused).toEqual([]);
    expect.soft(functionsWithUnknownVariables(shown)).toEqual(routesWithUnknownUrl[one.name] ?? []);
    expect(await deployment.applyChanges()).toEqual([]);
    expect.soft(await deployment.changes()).toEqual([]);

    expect(await deployment.destroy()).toEqual([]);
    const left = await mock.inventory();
    expect(left.filter((name) => !keptByDestroy.some((kept) => kept.test(name)))).toEqual([]);
  },
);
