import type { Method } from 'protobufjs';
import { invalidArgument, notFound } from '../core/grpc.ts';

const httpMethods = ['get', 'put', 'post', 'patch', 'delete'] as const;

/** The annotation `google.api.http` of a method. */
type HttpRule = Partial<Record<(typeof httpMethods)[number] | 'body', string>> & {
  readonly additional_bindings?: HttpRule | HttpRule[];
};

export type Route = {
  readonly httpMethod: string;
  /** Matches a path without its custom verb. The capture groups correspond to `fields`. */
  readonly pattern: RegExp;
  readonly fields: readonly string[];
  /** The custom verb, such as `:publish`; empty if there is none. */
  readonly verb: string;
  /** The request field that the HTTP body maps to; `*` for the whole request. */
  readonly body: string | undefined;
};

/** The REST routes of a method, from its `google.api.http` annotation. */
export function routesOf({ name, parsedOptions }: Method): Route[] {
  const options: readonly Readonly<Record<string, HttpRule>>[] = parsedOptions ?? [];
  const rules = options
    .flatMap((option) => option['(google.api.http)'] ?? [])
    .flatMap((rule) => [rule, rule.additional_bindings ?? []].flat());
  const routes = rules.flatMap((rule) =>
    httpMethods.flatMap((method) => (rule[method] ? routeOf(method, rule[method], rule.body) : [])),
  );
  // Pub/Sub also binds GetIamPolicy to GET, in a service configuration that the protos lack.
  return name === 'GetIamPolicy'
    ? routes.flatMap((route) => [route, { ...route, httpMethod: 'GET', body: undefined }])
    : routes;
}

const pair = '/[^/]+/[^/]+';

/**
 * The regular expression for each wildcard of a path template. The templates of documents and
 * collections overlap, so Firestore distinguishes them by the number of segments.
 */
const wildcards: Readonly<Record<string, string>> = {
  'documents/*/**': `documents(?:${pair})+`,
  'documents/**': `documents(?:${pair})*`,
  '**': '.+',
  '*': '[^/]+',
};

function routeOf(method: string, template: string, body: string | undefined): Route {
  const [path = '', verb = ''] = template.split(/(?=:\w+$)/);
  const fields: string[] = [];
  const source = path.replace(/\{([\w.]+)(?:=([^}]+))?\}/g, (_, field: string, segments = '*') => {
    fields.push(field);
    return `(${segments.replace(/documents(\/\*)?\/\*\*|\*\*?/g, (wildcard: string) => wildcards[wildcard])})`;
  });
  return {
    httpMethod: method.toUpperCase(),
    pattern: new RegExp(`^${source}/?$`),
    fields,
    verb,
    body,
  };
}

/**
 * Finds a request's route, and the field values in its path.
 * @throws NOT_FOUND that lists the methods that the resource supports
 */
export function findRoute<R extends Route>(routes: readonly R[], httpMethod: string, path: string) {
  // Only a known verb is split off. Any other colon is part of a resource name.
  const verb = routes.find((route) => route.verb !== '' && path.endsWith(route.verb))?.verb ?? '';
  const resource = path.slice(0, path.length - verb.length);
  const there = routes.filter(({ pattern }) => pattern.test(resource));
  const route = there.find((one) => one.httpMethod === httpMethod && one.verb === verb);
  if (!route) {
    const others = there.map((one) => `${one.httpMethod} ${one.verb}`.trim()).join(', ');
    throw notFound(`there is no ${httpMethod} ${path}${others && `; ${resource} has ${others}`}`);
  }
  const [, ...values] = route.pattern.exec(resource) ?? [];
  return {
    route,
    named: route.fields.map((field, index) => [field, nameIn(values[index] ?? '')] as const),
  };
}

function nameIn(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    throw invalidArgument(`"${path}" is not a valid name: it contains an invalid percent escape`);
  }
}
