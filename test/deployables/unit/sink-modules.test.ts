import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { dedupService } from '../../../functions/dedup.ts';
import { loadSink } from '../../../functions/sink.ts';
import { configOf } from '../../../src/runtime/config/config.ts';
import { createRuntime } from '../../../src/runtime/runtime.ts';
import { envelopeOf } from '../../../src/shared/backends/transports/push.ts';
import { system } from '../../../src/shared/core/time.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';

let folder = '';
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'sink-'));
  return () => rm(folder, { recursive: true });
});

/**
 * Pushes one message to a function that has no deduplication and delivers to this module. Returns
 * the HTTP status and the dead letters.
 */
async function resultOf(name: string, text: string) {
  await writeFile(join(folder, `${name}.mjs`), text);
  const settings = {
    GOOGLE_CLOUD_PROJECT: 'p',
    CONSUMER: 'c',
    SINK: `module:./${name}.mjs`,
    DEDUP_MODE: 'off',
    DEAD_LETTER_TOPIC: 'dead',
  };
  const publisher = recordingPublisher();
  const runtime = createRuntime(configOf('dedup', settings), {
    store: () => Promise.reject(new Error('this function has no database')),
    broker: { publisher } as never,
    tasks: {} as never,
    system,
    log: silentLog,
  });
  const { push } = await dedupService(runtime, await loadSink(runtime, folder));
  const { status } = await push({ headers: {}, body: envelopeOf(testMessage()) });
  const letters = publisher.published.map(({ message: { attributes } }) => [
    attributes['ptk-dead-reason'],
    attributes['ptk-dead-detail'],
  ]);
  return { status, letters };
}

test.each([
  ['returns nothing', 'nothing', 'export default () => {};', { status: 204, letters: [] }],
  ['returns a value', 'value', 'export default () => 7;', { status: 204, letters: [] }],
  [
    'throws',
    'throws',
    "export default () => { throw new Error('down'); };",
    { status: 500, letters: [] },
  ],
  [
    'refuses the message',
    'refuses',
    "export default () => { throw Object.assign(new Error('no order'), { code: 'REFUSED' }); };",
    { status: 204, letters: [['refused', 'no order']] },
  ],
])('a module sink that %s has the same result, sync or async', async (_, name, text, result) => {
  expect(await resultOf(name, text)).toEqual(result);
  expect(await resultOf(`${name}-async`, text.replace('default', 'default async'))).toEqual(result);
});
