import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ApiError } from '../provider/cloud.ts';
import { deployedIn } from '../rules/deployables.ts';
import { lacking, neededAtStart } from '../rules/grants.ts';
import { createWorld, type Existing, textOf } from '../rules/world.ts';

/** What a cloud has at this moment. */
type Held = { all(): readonly Existing[]; outside(): readonly Existing[] };

/** Where `npm run build` leaves each archive, and beside it the folder that it is made of. */
const built = fileURLToPath(new URL('../../../dist/deploy/', import.meta.url));

/**
 * The folder with the code that a deployable is given.
 *
 * @param object `BUCKET/NAME`, or a URL that ends with it
 * @param start how that code is started
 * @throws ApiError where it is the code of something else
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
 * @throws ApiError where a function could not use what it connects to: in production it would not
 * start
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
