import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import {
  type Deployed,
  post,
  pushBody,
  startFunction,
} from '../../support/processes/deployables.ts';

let dedup: Deployed;
beforeAll(async () => {
  const SINK = `module:${join(import.meta.dirname, '../support/careless-sink.ts')}`;
  dedup = await startFunction('dedup', {
    GOOGLE_CLOUD_PROJECT: 'ptk-uncaught',
    CONSUMER: 'c',
    DEDUP_MODE: 'off',
    SINK,
  });
  return dedup.kill;
});

const pushed = (does: string) => post(dedup.url, pushBody({ does }));

test.each([
  'timer',
  'immediate',
  'tick',
  'file',
  'rejection',
  'socket',
  'listener',
  'emitter',
  'ownDomain',
  'thenable',
])('an error that a handler leaves to a %s fails its own call, and no other', async (does) => {
  const waiting = () => dedup.log.filter(({ message }) => message === 'waiting').length;
  const before = waiting();
  const other = pushed('wait');
  await expect.poll(waiting, { interval: 5 }).toBe(before + 1);
  expect([await pushed(does), await pushed('release'), await other]).toEqual([500, 204, 204]);
});

test('an error of no call ends the instance', async () => {
  await pushed('outside').catch(() => {});
  // The instance may answer once more before it exits.
  await expect.poll(() => pushed('release').catch(() => 'gone')).toBe('gone');
});
