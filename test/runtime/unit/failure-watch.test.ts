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
    isEndless: true,
    circumstances: '',
    atMs: 0,
    realMs: 0,
    log: silentLog,
  };
  for (let index = 0; index < count; index++)
    watch.record({ ...failure, ...change?.(index) }, running, index * runsPerFailure);
  return watch;
}

test('the tenth failure of a message explains a timeout, also beside another failing handler', () => {
  expect(afterFailures(9).check).not.toThrow();
  expect(afterFailures(10).check).toThrow('my own bug');
  expect(afterFailures(20, (index) => ({ id: `${index % 2}` }), ['1']).check).toThrow('my own bug');
});

test.each<[failures: number, everyMs: number, isHopeless: boolean]>([
  [30, 60_000, false],
  [31, 60_000, true],
  [2_000, 1, false],
  [2_001, 1, true],
])('%i failures, one every %i ms of real time, end the wait early: %s', (count, everyMs, is) => {
  expect(afterFailures(count, (index) => ({ realMs: index * everyMs })).isHopeless()).toBe(is);
});

test('a wait that ends early throws the error of the hopeless message, not of one that recovered', () => {
  const recovered = { id: 'recovered', error: new Error('down') };
  const watch = afterFailures(80, (index) => (index < 12 ? recovered : { realMs: index * 100 }));
  expect(watch.isHopeless()).toBe(true);
  expect(watch.check).toThrow('my own bug');
});

test.each<[string, Change, number]>([
  ['the error changes', (index) => ({ error: new Error(`my own bug ${index}`) }), 1],
  ['time passes', (index) => ({ atMs: index }), 1],
  ['other handlers succeed', () => ({}), 2],
])('while %s, only the hundredth failure counts', (_, change, runsPerFailure) => {
  expect(afterFailures(99, change, [], runsPerFailure).check).not.toThrow();
  expect(afterFailures(100, change, [], runsPerFailure).check).toThrow('my own bug');
});

test.each<[string, Change, string[]]>([
  ['of different messages', (index) => ({ id: `${index}` }), []],
  ['under an attempt limit', () => ({ isEndless: false }), []],
  ['after back-offs or injected faults', (index) => ({ circumstances: `${index}` }), []],
  ['beside a handler that may succeed', () => ({}), ['other']],
])('failures %s do not end the wait, and a timeout names the last error', (_, change, running) => {
  const watch = afterFailures(120, change, running);
  expect(watch.check).not.toThrow();
  expect(watch.describeLast()).toMatch(/billing: .*my own bug/);
});
