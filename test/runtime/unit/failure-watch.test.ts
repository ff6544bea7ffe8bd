import { expect, test } from 'vitest';
import {
  createFailureWatch,
  type HandlerFailure,
} from '../../../src/runtime/local/failure-watch.ts';
import { silentLog } from '../../../src/testing/doubles.ts';

type Change = (index: number) => Partial<HandlerFailure>;

function afterFailures(count: number, change?: Change, running: string[] = [], runsPerFailure = 1) {
  const watch = createFailureWatch();
  const error = new Error('my own bug');
  const failure = {
    id: '0',
    subscription: 'billing',
    error,
    hasLimit: false,
    circumstances: '',
    atMs: 0,
    log: silentLog,
  };
  for (let index = 0; index < count; index++)
    watch.record({ ...failure, ...change?.(index) }, running, index * runsPerFailure);
  return watch;
}

test('the tenth failure of a message ends the wait, also beside another failing handler', () => {
  expect(afterFailures(9).check).not.toThrow();
  expect(afterFailures(10).check).toThrow('my own bug');
  expect(afterFailures(20, (index) => ({ id: `${index % 2}` }), ['1']).check).toThrow('my own bug');
});

test.each<[string, Change, number]>([
  ['the error changes', (index) => ({ error: new Error(`my own bug ${index}`) }), 1],
  ['time passes', (index) => ({ atMs: index }), 1],
  ['other handlers succeed', () => ({}), 2],
])('while %s, only the hundredth failure ends the wait', (_, change, runsPerFailure) => {
  expect(afterFailures(99, change, [], runsPerFailure).check).not.toThrow();
  expect(afterFailures(100, change, [], runsPerFailure).check).toThrow('my own bug');
});

test.each<[string, Change, string[]]>([
  ['of different messages', (index) => ({ id: `${index}` }), []],
  ['under an attempt limit', () => ({ hasLimit: true }), []],
  ['after back-offs or injected faults', (index) => ({ circumstances: `${index}` }), []],
  ['beside a handler that may succeed', () => ({}), ['other']],
])('failures %s do not end the wait, and a timeout names the last error', (_, change, running) => {
  const watch = afterFailures(120, change, running);
  expect(watch.check).not.toThrow();
  expect(watch.describeLast()).toMatch(/billing: .*my own bug/);
});
