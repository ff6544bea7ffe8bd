import { describe, expect, test } from 'vitest';
import { mayAct, refusalOf } from '../../../src/console/guard.ts';

const own = {
  host: 'localhost:8888',
  'sec-fetch-site': 'same-origin',
  'sec-fetch-mode': 'navigate',
};

describe('a request is accepted', () => {
  test.each([
    ['from a page of the console', 'GET', own],
    ['from a bookmark', 'GET', { ...own, 'sec-fetch-site': 'none' }],
    ['from a link on another site', 'GET', { ...own, 'sec-fetch-site': 'cross-site' }],
    ['from a program', 'GET', { host: '127.0.0.1:8888' }],
    ['by IPv6', 'GET', { host: '[::1]:8888' }],
    ['by an allowed name, in any letter case', 'GET', { host: 'Console.example.com' }],
    ['as a form of a page of the console', 'POST', own],
    [
      'as a form with an Origin header but no Sec-Fetch-Site',
      'POST',
      { host: 'localhost:8888', origin: 'http://localhost:8888' },
    ],
    [
      'as a form behind a proxy that changes the host',
      'POST',
      { ...own, host: 'console.example.com', origin: 'http://localhost:8888' },
    ],
  ])('%s', (_, method, headers) => {
    expect(refusalOf({ method, headers }, ['console.example.com'])).toBeUndefined();
  });
});

describe('a request is refused', () => {
  test.each([
    ['with an unknown Host header (DNS rebinding)', 'GET', { host: 'evil.example' }],
    ['without a host', 'GET', {}],
    [
      'with a host name that only starts with an allowed name',
      'GET',
      { host: 'localhost.evil.example' },
    ],
    [
      'as a cross-site no-cors GET',
      'GET',
      { ...own, 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' },
    ],
    ['as a form of another site', 'POST', { ...own, 'sec-fetch-site': 'cross-site' }],
    ['as a form of another port', 'POST', { ...own, 'sec-fetch-site': 'same-site' }],
    [
      'as a form of another origin',
      'POST',
      { host: 'localhost:8888', origin: 'http://localhost:9999' },
    ],
    ['as a form of a page without an origin', 'POST', { host: 'localhost:8888', origin: 'null' }],
    ['as a form without Origin or Sec-Fetch-Site', 'POST', { host: 'localhost:8888' }],
    ['as a DELETE without Origin or Sec-Fetch-Site', 'DELETE', { host: 'localhost:8888' }],
  ])('%s', (_, method, headers) => {
    expect(refusalOf({ method, headers }, ['console.example.com'])).toEqual(expect.any(String));
  });
});

test('"act" permits actions, "read" and "none" do not, and a list permits its entries', () => {
  expect(
    ['act', 'read', 'none', ['fifo.resume']].map((access) =>
      mayAct(access as never, 'fifo.resume'),
    ),
  ).toEqual([true, false, false, true]);
  expect(mayAct(['fifo.resume'], 'fifo.skip')).toBe(false);
});
