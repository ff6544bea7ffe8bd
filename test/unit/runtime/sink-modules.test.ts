import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { loadSink } from '../../../functions/sink.ts';
import { openDeployable } from '../../../src/runtime/deployable.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

let folder = '';
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'sink-'));
  return () => rm(folder, { recursive: true });
});

/** What becomes of a message in a function without dedup, whose module sink is this text. */
async function verdictOf(name: string, text: string) {
  await writeFile(join(folder, `${name}.mjs`), text);
  const settings = {
    GOOGLE_CLOUD_PROJECT: 'p',
    CONSUMER: 'c',
    SINK: `module:./${name}.mjs`,
    DEDUP_MODE: 'off',
  };
  const runtime = await openDeployable('dedup', settings);
  const handle = await runtime.consumer(
    { name: 'c', mode: 'off', dedup: {} },
    (await loadSink(runtime, folder)).handle,
  );
  return handle(testMessage(), { signal: new AbortController().signal });
}

test.each([
  ['returns nothing', 'nothing', 'export default () => {};', { kind: 'ack', reason: 'processed' }],
  ['returns a value', 'value', 'export default () => 7;', { kind: 'ack', reason: 'processed' }],
  [
    'throws',
    'throws',
    "export default () => { throw new Error('down'); };",
    { kind: 'nack', reason: 'failed' },
  ],
  [
    'refuses the message',
    'refuses',
    "export default () => { throw Object.assign(new Error('no order'), { code: 'REFUSED' }); };",
    { kind: 'deadLetter', reason: 'refused', detail: 'no order' },
  ],
])(
  'a module sink that is no async function and %s is judged as one that is',
  async (_, name, text, verdict) => {
    expect(await verdictOf(name, text)).toEqual(verdict);
    expect(await verdictOf(`${name}-async`, text.replace('default', 'default async'))).toEqual(
      verdict,
    );
  },
);
