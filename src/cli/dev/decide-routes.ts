import { withoutSecret } from '../../runtime/config/settings.ts';
import { idRule, topicName } from '../../shared/core/names.ts';
import { chainTo, dedup, delay, type RouteFlag } from '../../stack/decide-names.ts';
import { UsageError } from '../command-line/failure.ts';
import { leadsTo, localNames } from './decide-host.ts';

const example = 'orders=http://127.0.0.1:8000/events';

export const portOf = ({ port, protocol }: URL): number =>
  Number(port || (protocol === 'https:' ? 443 : 80));

/** A URL without its query, which may hold a secret. */
export const shownUrl = (url: string): string => url.replace(/\?.*/s, '?…');

const topicPrefix = String.raw`(?:projects/[^/]+/topics/)?[\w.~+%-]+ *= *`;
/** A separator, followed by `URL` or `TOPIC=URL`. */
const nextItem = new RegExp(String.raw`[\s,;|]["']?(?:${topicPrefix})?["']?https?://`, 'i');
/**
 * Detects a second route after a query. A query may contain URLs, so only a URL on a new line, or
 * white space followed by `TOPIC=URL`, counts.
 */
const nextItemAfterQuery = new RegExp(String.raw`(?:[\r\n] *|\s${topicPrefix})https?://`, 'i');

const isList = (topic: string, address: string): boolean =>
  /[,;|]/.test(topic) ||
  nextItem.test(address.replace(/[?#].*/s, '')) ||
  nextItemAfterQuery.test(address);

/** Whether the query of an accepted URL looks as if another route follows it. */
export function mayHideList(url: string): boolean {
  const { search, hash } = new URL(url);
  return nextItem.test(`${search}${hash}`.replaceAll('%20', ' '));
}

/**
 * Parses the values of `--route` and `--chain`.
 * @param ports the emulator's port for each service
 * @param host the value of `--host`, which allows `http://` for every host
 * @throws UsageError
 */
export function parseRoutes(
  {
    route: values,
    chain,
  }: { readonly route: readonly string[]; readonly chain?: string | undefined },
  ports: Readonly<Record<string, number>>,
  host?: string,
): RouteFlag[] {
  if (values.length === 0 && chain === undefined)
    throw new UsageError(`--route or --chain is required, such as --route ${example}`);
  const invalidFor = (flag: string, value: string) => (rule: string) =>
    new UsageError(`${flag} is "${withoutSecret(value)}"; ${rule}`);
  const checkedUrl = (address: string, invalid: (rule: string) => Error): string => {
    const url = URL.parse(address);
    if (!url || !/^https?:$/.test(url.protocol))
      throw invalid('the URL must be valid, and start with http:// or https://');
    if (url.username || url.password) throw invalid('the URL must have no user name or password');
    if (url.protocol === 'http:' && host === undefined && !localNames.includes(url.hostname))
      throw invalid(
        `http:// is allowed only for ${localNames.join(', ')}; to reach other hosts, such as containers, pass --host`,
      );
    if (portOf(url) === 0) throw invalid('the port must be from 1 to 65535');
    const service =
      leadsTo(url.hostname, host) && Object.keys(ports).find((name) => ports[name] === portOf(url));
    if (service)
      throw invalid(
        `the emulator uses port ${portOf(url)} too, so pass another --${service}-port (0 picks a free port)`,
      );
    return url.href;
  };
  const routes: RouteFlag[] = [];
  if (chain !== undefined) {
    const invalid = invalidFor('--chain', chain);
    if (isList('', chain)) throw invalid('it is a list, but the chain ends at one URL');
    routes.push(chainTo(checkedUrl(chain, invalid)));
  }
  for (const value of values) {
    const invalid = invalidFor('--route', value);
    const [, topic, address = ''] = /^([^=:]*)=(.*)$/s.exec(value.trim()) ?? [];
    if (topic === undefined) throw invalid(`it must be TOPIC=URL, such as ${example}`);
    if (isList(topic, address)) throw invalid('it is a list, so repeat --route for each route');
    if (!topicName.test(topic) || /^goog|\//.test(topic))
      throw invalid(`the topic must have ${idRule}, and must not start with goog`);
    const url = checkedUrl(address, invalid);
    const reads = (other: RouteFlag) =>
      other.topic === topic || (other.isChain && (topic === delay.topic || topic === dedup.topic));
    if (routes.some((other) => reads(other) && other.url === url))
      throw invalid('it is given twice, which would deliver every message twice');
    routes.push({ topic, url });
  }
  return routes;
}
