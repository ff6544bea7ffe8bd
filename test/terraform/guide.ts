import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Case } from './cases.ts';

export const guideCase: Case = { name: 'guide', folder: 'guide', variables: { image: 'shop' } };

/** Writes the service of `docs/deploy.md` into a copy of the modules. */
export function writeGuide(root: string): void {
  const guide = readFileSync(new URL('../../docs/deploy.md', import.meta.url), 'utf8');
  const [, service] = /```hcl\n(variable "image".*?)```/s.exec(guide) ?? [];
  if (!service) throw new Error('docs/deploy.md has no block that starts with variable "image"');
  mkdirSync(join(root, guideCase.folder));
  writeFileSync(
    join(root, guideCase.folder, 'main.tf'),
    service.replace('./node_modules/pubsub-toolkit/terraform', '..'),
  );
}
