import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ApiError } from '../provider/cloud.ts';
import { deployedIn } from '../rules/deployables.ts';
import { lacking, neededAtStart } from '../rules/grants.ts';
import { createWorld, type Existing, textOf } from '../rules/world.ts';

/** The current resources of the simulated project. */
type Held = { all(): readonly Existing[]; outside(): readonly Existing[] };

/** The folder in which `npm run build` puts each archive, next to the archive's source folder. */
const built = fileURLToPath(new URL('../../../dist/deploy/', import.meta.url));

/**
 * Finds the folder with a deployable's code.
 *
 * @param object `BUCKET/NAME`, or a URL that ends with it
 * @param start the expected `start` script
 * @throws ApiError if the object is missing or has another `start` script
 */
export function codeIn(cloud: Held, object: string, start: string): string {
  const archive = cloud
    .all()
    .filter(({ type }) => type === 'google_storage_bucket_object')
    .find(({ values }) => `/${object}`.endsWith(`/${values.bucket}/${values.name}`))?.values;
  if (!archive) throw new ApiError(`404: there is no object ${object}`);
  const file = basename(textOf(archive.source));
  const folder = join(built, basename(file, '.zip'));
  const { scripts } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  if (scripts.start !== start)
    throw new ApiError(`${file} is started by "${scripts.start}", and not by "${start}"`);
  return folder;
}

/**
 * @throws ApiError if a function lacks a role that it needs at startup, since the function would
 * not start in production
 */
export function needGrants({ id }: Existing['values'], cloud: Held): void {
  const applied = cloud
    .all()
    .map(({ type, values }) => ({ address: textOf(values.id), type, values }));
  const world = createWorld(applied, cloud.outside());
  const reasons = deployedIn(world)
    .filter(({ values }) => values.id === id)
    .flatMap((deployed) => lacking(world, deployed, neededAtStart(deployed)));
  if (reasons.length > 0) throw new ApiError(`403: ${reasons.join('; ')}`);
}
