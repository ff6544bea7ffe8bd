import { describe, expect, test } from 'vitest';
import { mayHideList, parseRoutes } from '../../../src/cli/dev/decide-routes.ts';
import { finalTopicOf } from '../../../src/stack/decide-deployment.ts';
import { nameRoutes, type Route } from '../../../src/stack/decide-names.ts';

const parsed = (...values: string[]) => parseRoutes({ route: values }, { firestore: 8080 });

describe('--chain', () => {
  const url = 'http://localhost/steps';
  const withChain = (chain: string, ...route: string[]) =>
    parseRoutes({ chain, route }, { firestore: 8080 });

  test.each([
    [`orders=${url}`, [], '--chain is "orders=http://localhost/steps"; the URL must be valid'],
    ['', [], 'the URL must be valid'],
    [`${url},${url}`, [], 'the chain ends at one URL'],
    ['http://localhost:8080', [], 'pass another --firestore-port'],
    [url, [`ptk-final=${url}`], 'would deliver every message twice'],
    [url, [`ptk-dedup-out=${url}`], 'would deliver every message twice'],
  ])('"%s" beside the routes %j is rejected with "%s"', (chain, routes, message) => {
    expect(() => withChain(chain, ...routes)).toThrow(message);
  });

  test('and a route of its last topic never take over each other’s name', () => {
    const first = nameRoutes(withChain(url), []);
    const second = nameRoutes(parsed(`ptk-dedup-out=${url}`), first);
    expect(second.map(({ name, isActive }) => [name, isActive])).toEqual([
      ['ptk-route-ptk-dedup-out', true],
      ['ptk-fifo', false],
    ]);
  });

  test('gets the delayed messages beside a route', () => {
    expect(finalTopicOf(nameRoutes(withChain(url, `orders=${url}`).toReversed(), []))).toBe(
      'ptk-final',
    );
  });
});

describe('--route', () => {
  test('is split at its first equals sign', () => {
    expect(parsed('orders=http://[::1]:8000/a?b=c=d')).toEqual([
      { topic: 'orders', url: 'http://[::1]:8000/a?b=c=d' },
    ]);
  });

  test.each([
    [[], '--route or --chain is required'],
    [['http://localhost/?token=secret'], '"http://localhost/?token=…"; it must be TOPIC=URL'],
    [['orders=http://localhost/a,refunds=http://localhost/b'], 'repeat --route'],
    [['ab=http://localhost'], 'the topic must have 3 to 255'],
    [['projects/p/topics/orders=http://localhost'], 'the topic must have'],
    [['orders=localhost:8000'], 'start with http:// or https://'],
    [['orders=http://me:secret@localhost'], '"…@localhost"; the URL must have no user name'],
    [['orders=http://billing.example'], 'http:// is allowed only for localhost'],
    [['orders=http://localhost:8080'], 'pass another --firestore-port'],
    [['orders=http://localhost', 'orders=http://localhost/'], 'it is given twice'],
  ])('%j is rejected with "%s"', (values, message) => {
    expect(() => parsed(...values)).toThrow(message);
  });

  test.each([
    ...[',', ', ', ';', '|', ' ', '\t', '\n', '\r\n'].flatMap((separator) => [
      `orders=http://localhost/a${separator}http://localhost/b`,
      `orders=http://localhost:1${separator}refunds=HTTPS://localhost/b?c=d`,
    ]),
    'orders=http://localhost/a,projects/p/topics/refunds=http://localhost/b',
    'orders=["http://localhost/a","http://localhost/b"]',
    'orders=http://localhost/a --route refunds=http://localhost/b',
    'orders=http://localhost/a?token=x refunds=http://localhost/b',
    'orders=http://localhost/a?token=x\nhttp://localhost/b',
    'orders,refunds=http://localhost/a',
  ])('%j is rejected as a list', (value) => {
    expect(() => parsed(value)).toThrow('it is a list, so repeat --route');
  });

  test.each([
    ['/a,b;c=d e', false],
    ['/proxy/w_1,h_2/http://localhost/b', false],
    ['/a?next=http://localhost/b&last=https://localhost/c', false],
    ['/a,b?next=http://localhost/b', false],
    ['/a?urls=http://localhost/b,http://localhost/c', true],
    ['/a?token=x;refunds=http://localhost/b', true],
    ['/a?text=see http://localhost/b', true],
  ])('with the path %j is one URL, and whether it gets a warning is %s', (path, isDoubtful) => {
    const url = new URL(`http://localhost${path}`).href;
    expect(parsed(`orders=http://localhost${path}`)).toEqual([{ topic: 'orders', url }]);
    expect(mayHideList(url)).toBe(isDoubtful);
  });
});

const routesOf = (topics: readonly string[]) =>
  nameRoutes(parsed(...topics.map((topic, at) => `${topic}=http://localhost/${at}`)), []);
const namesOf = (routes: readonly Route[]) =>
  routes.flatMap(({ name, isActive }) => (isActive ? name.replace('ptk-route-', '') : []));

test('similar topics get different names, and none is that of a dead-letter subscription', () => {
  expect(namesOf(routesOf(['orders', 'orders', 'Orders.2', 'orders-dead-letter']))).toEqual([
    'orders',
    'orders-2',
    'orders-2-2',
    'orders-dead-letter-2',
  ]);
});

test.each([
  ['the flags are reordered', ['2/b 1/a'], ['orders-2', 'orders']],
  ['a URL changes entirely', ['3/c 1/a'], ['orders-2', 'orders']],
  ['both ports change', ['4/b 3/a'], ['orders-2', 'orders']],
  ['both paths change', ['2/d 1/c'], ['orders-2', 'orders']],
  ['a route is added in front', ['1/c 1/a 2/b'], ['orders-3', 'orders', 'orders-2']],
  ['a route is removed and the other changes', ['2/b', '3/c'], ['orders-2']],
  ['a removed route returns', ['2/b', '2/b 1/a'], ['orders-2', 'orders']],
])('two routes of a topic keep their names when %s', (_, runs, names) => {
  const flagsOf = (run: string) =>
    parsed(...run.split(' ').map((end) => `orders=http://localhost:800${end}`));
  const routes = ['1/a 2/b', ...runs].reduce<Route[]>(
    (earlier, run) => nameRoutes(flagsOf(run), earlier),
    [],
  );
  expect(namesOf(routes)).toEqual(names);
});

test.each([
  [['ptk-delayed', 'orders', 'mails'], 'orders'],
  [['orders', 'ptk-final'], 'ptk-final'],
])('with routes on %j, a delayed message without a target goes to %s', (topics, target) => {
  expect(finalTopicOf(routesOf(topics))).toBe(target);
});
