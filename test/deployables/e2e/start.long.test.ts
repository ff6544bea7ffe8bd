import { describe, expect, test } from 'vitest';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { startFunction } from '../../support/processes/deployables.ts';
import { refusal, project as settings } from '../support/start-cases.ts';

const project = { ...settings, PROBE_TIMEOUT_MS: '300' };

describe.concurrent('a function whose store is unreachable does not start', () => {
  test('a Firestore that does not answer', async () => {
    const closed = `127.0.0.1:${await freePort()}`;
    const message = await refusal(
      startFunction('dedup', {
        ...project,
        CONSUMER: 'c',
        SINK: 'topic:t-out',
        FIRESTORE_EMULATOR_HOST: closed,
      }),
    );
    expect(message).toMatch(
      /ended with 1: dedup does not start: Firestore cannot be reached: .*within 300 ms/,
    );
  });

  test('a Redis that does not answer, without telling the password', async () => {
    const url = `redis://user:hunter2@127.0.0.1:${await freePort()}`;
    const message = await refusal(
      startFunction('dedup', {
        ...project,
        CONSUMER: 'c',
        SINK: 'topic:t-out',
        STORE: 'redis',
        REDIS_URL: url,
      }),
    );
    expect(message).toMatch(/Redis cannot be reached/);
    expect(message).not.toMatch(/hunter2/);
  });
});
