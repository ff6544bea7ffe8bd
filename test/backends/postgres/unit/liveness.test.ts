import { expect, test } from 'vitest';
import {
  seemsDead,
  surveyAfterFailedLogin,
} from '../../../../src/shared/backends/postgres/connection/decide-liveness.ts';

const running = { pid: '7', started: '100', is_tracked: 'true', awaits_client: null };
const [direct, pooled] = [{ pid: '7' }, { pid: '7', started: '100' }];

test.each([
  ['is running', pooled, running, false],
  ['is gone', direct, { ...running, pid: '8' }, true],
  ['runs another client’s transaction', pooled, { ...running, started: '101' }, true],
  ['is hidden from this role', pooled, { pid: '7', started: null, is_tracked: null }, false],
  ['is not known yet', undefined, { ...running, pid: '8' }, false],
])('a quiet connection whose session %s', (_, backend, session, isDead) => {
  for (const isStreaming of [false, true])
    expect(seemsDead({ backend, isStreaming }, [session])).toBe(isDead);
});

test.each([
  [{ message: 'Connection terminated due to connection timeout' }, 'unreachable'],
  [{ message: 'timeout expired' }, 'unreachable'],
  [{ code: 'EHOSTUNREACH' }, 'unreachable'],
  [{ message: 'Connection terminated unexpectedly' }, 'unknown'],
  [{ code: 'ENOTFOUND' }, 'unknown'],
  [{ code: '53300' }, 'unknown'],
])('after a login that failed with %j, the server is %s', (error, survey) => {
  expect(surveyAfterFailedLogin(error)).toBe(survey);
});
