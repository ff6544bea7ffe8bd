/** A function that posts the messages of a topic to the user's service. */
export type RouteFlag = {
  readonly topic: string;
  readonly url: string;
  /** Set for the `fifo` function at the end of the chain, which the `dedup` function feeds. */
  readonly isChain?: true;
};

/** The functions of the chain and the topics that they read, as the Terraform module names them. */
export const delay = { name: 'ptk-delay', topic: 'ptk-delayed' } as const;
export const dedup = { name: 'ptk-dedup', topic: 'ptk-final' } as const;
const fifo = { name: 'ptk-fifo', topic: 'ptk-dedup-out' } as const;

export const chainTo = (url: string): RouteFlag => ({ topic: fifo.topic, url, isChain: true });

export type Route = RouteFlag & {
  /** The name of the route's subscription, function and consumer. */
  readonly name: string;
  /** False for a route of an earlier run. Its messages wait until `--route` names it again. */
  readonly isActive: boolean;
};

const same = (part: 'href' | 'origin' | 'pathname') => (flag: RouteFlag, earlier: Route) =>
  new URL(flag.url)[part] === new URL(earlier.url)[part];

/** Tests that match a `--route` flag to an earlier route of its topic, the strictest test first. */
const routeMatchers: readonly ((flag: RouteFlag, earlier: Route) => boolean)[] = [
  same('href'),
  (...pair) => same('origin')(...pair) && same('pathname')(...pair),
  same('origin'),
  same('pathname'),
  () => true,
];

/**
 * Names the routes. Keys and waiting messages are stored under the name, so a route keeps its name
 * when the flags are reordered or its URL changes.
 * @returns the given routes, followed by the earlier routes that match no flag
 */
export function nameRoutes(flags: readonly RouteFlag[], earlier: readonly Route[]): Route[] {
  const names = new Map<RouteFlag, string>();
  const left = new Set(earlier.toSorted((a, b) => Number(b.isActive) - Number(a.isActive)));
  for (const isLike of routeMatchers)
    for (const flag of flags) {
      const match = [...left].find(
        (route) =>
          route.topic === flag.topic && route.isChain === flag.isChain && isLike(flag, route),
      );
      if (!match || names.has(flag)) continue;
      names.set(flag, match.name);
      left.delete(match);
    }
  const taken = new Set(earlier.map(({ name }) => name));
  const given = flags.map((flag) => {
    const name = names.get(flag) ?? (flag.isChain ? fifo.name : freeName(flag.topic, taken));
    taken.add(name);
    return { ...flag, name, isActive: true };
  });
  return [...given, ...[...left].map((route) => ({ ...route, isActive: false }))];
}

/**
 * An unused name for a route. The name becomes part of a queue name, which allows at most 100
 * letters, digits and hyphens.
 */
function freeName(topic: string, taken: ReadonlySet<string>): string {
  const base = `ptk-route-${topic.replace(/[^A-Za-z\d]/g, '-').slice(0, 60)}`.toLowerCase();
  let name = base;
  for (let number = 2; taken.has(name) || name.endsWith('-dead-letter'); number++)
    name = `${base}-${number}`;
  return name;
}
