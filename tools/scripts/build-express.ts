import { rolldown } from 'rolldown';

/**
 * Bundles Express for `src/stack/`. The deployables need Express 5, whereas a user's project
 * may have another version or none.
 * @returns the files that went into the bundle
 */
export async function buildExpress(root: string, file: string): Promise<readonly string[]> {
  const built = await rolldown({ cwd: root, input: 'express', platform: 'node' });
  const { output } = await built.write({ file, format: 'cjs', comments: false, minify: false });
  await built.close();
  return output[0].moduleIds;
}
