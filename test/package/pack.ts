import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { pack, root } from './archive.ts';

declare module 'vitest' {
  export interface ProvidedContext {
    /** The path of the archive that `npm pack` created. */
    archive: string;
  }
}

let archive: string | undefined;

/** Runs `npm pack` once, for all Vitest projects of a test run. */
export default function setup(project: TestProject): () => void {
  archive ??= pack(root, mkdtempSync(join(tmpdir(), 'packed-')));
  project.provide('archive', archive);
  const folder = dirname(archive);
  return () => rmSync(folder, { recursive: true, force: true });
}
