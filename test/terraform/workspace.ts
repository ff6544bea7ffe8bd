import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const repository = join(import.meta.dirname, '..', '..');
export const treeOfRepository = join(repository, 'terraform');

/** A developer's local deployment files: the state, variable values and backend settings. */
const localDeploymentFiles = /\/(\.terraform|terraform\.tfstate|terraform\.tfvars$|backend\.tf$)/;

export type Edit = { readonly file: string; readonly from: string; readonly to: string };

export type Workspace = { /** The copied tree. */ readonly root: string; remove(): void };

/** Edits that make the copied shop example use the copied Terraform modules. */
const shopSources = ['orders', 'billing', 'shipping'].map((name) => ({
  file: `examples/shop/${name}.tf`,
  from: '"../../../terraform/modules/library"',
  to: '"../../modules/library"',
}));
const rootModuleSources = ['pipeline', 'verify-cloud'].map((name) => ({
  file: `examples/${name}/main.tf`,
  from: '"../../../terraform"',
  to: '"../.."',
}));

/**
 * Copies a tree of HCL, because Terraform writes into its working folders. The copy is next to a
 * `dist/deploy` like that of `npm run build`. Its examples include the configurations of the shop,
 * the pipeline and `verify:cloud`, as `examples/shop`, `examples/pipeline` and
 * `examples/verify-cloud`.
 *
 * @throws Error if a text to replace is not found
 */
export function copyOf(tree: string, edits: readonly Edit[] = []): Workspace {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-terraform-'));
  const root = join(folder, 'terraform');
  const copy = (from: string, to: string) =>
    cpSync(from, to, {
      recursive: true,
      filter: (path) => !localDeploymentFiles.test(path.slice(from.length)),
    });
  copy(tree, root);
  for (const example of ['examples/shop', 'examples/pipeline'])
    copy(join(repository, example, 'terraform'), join(root, example));
  copy(join(repository, 'tools/verify-cloud/terraform'), join(root, 'examples/verify-cloud'));
  mkdirSync(join(folder, 'dist'));
  symlinkSync(join(repository, 'dist', 'deploy'), join(folder, 'dist', 'deploy'));
  const remove = () => rmSync(folder, { recursive: true, force: true });
  try {
    plant(root, [...shopSources, ...rootModuleSources, ...edits]);
  } catch (error) {
    remove();
    throw error;
  }
  return { root, remove };
}

/**
 * Edits a copy of a tree.
 *
 * @returns a function that reverts the edits
 * @throws Error if a text to replace is not found
 */
export function plant(root: string, edits: readonly Edit[]): () => void {
  const before = edits.map(
    ({ file }) => [join(root, file), readFileSync(join(root, file), 'utf8')] as const,
  );
  const revert = () => {
    for (const [path, text] of before) writeFileSync(path, text);
  };
  try {
    for (const edit of edits) replace(root, edit);
  } catch (error) {
    revert();
    throw error;
  }
  return revert;
}

function replace(root: string, { file, from, to }: Edit): void {
  const path = join(root, file);
  const text = readFileSync(path, 'utf8');
  if (!text.includes(from)) throw new Error(`${file} does not hold ${JSON.stringify(from)}`);
  // A replacer function, because `$` is special in a replacement string.
  const replaced = text.replace(from, () => to);
  writeFileSync(path, replaced);
}
