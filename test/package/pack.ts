import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { pack, root } from './archive.ts';

declare module 'vitest' {
  export interface ProvidedContext {
    /** The package as `npm pack` makes it. */
    archive: string;
  }
}

/** Packs once, for the tests of all files. */
export default function setup(project: TestProject): () => void {
  const folder = mkdtempSync(join(tmpdir(), 'packed-'));
  project.provide('archive', pack(root, folder));
  return () => rmSync(folder, { recursive: true });
}
