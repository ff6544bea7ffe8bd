import { crc32 } from 'node:zlib';
import type { Toolkit } from 'pubsub-toolkit';

export type Export = { id: string; tenant: string };

const perTenant = 3;

// A stream runs one message at a time across all workers, so three streams run at most three.
export const exportsOf = (ptk: Toolkit) =>
  ptk.topic<Export>('exports', {
    key: ({ id }) => id,
    stream: ({ id, tenant }) => `${tenant}/${crc32(id) % perTenant}`,
  });

export const runExports = (ptk: Toolkit, run: (job: Export) => Promise<void>) =>
  exportsOf(ptk).subscribe('exporter', ({ value }) => run(value));
