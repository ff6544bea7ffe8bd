import type { Method } from 'protobufjs';
import { invalidArgument, notFound } from '../core/grpc.ts';

const httpMethods = ['get', 'put', 'post', 'patch', 'delete'] as const;

/** The annotation `google.api.http` of a method. */
type HttpRule = Partial<Record<(typeof httpMethods)[number] | 'body', string>> & {
  readonly additional_bindings?: HttpRule | HttpRule[];
};

export type Route = {
  readonly httpMethod: string;
  /** Matches a path without its verb; each group is one of `fields`. */
  readonly pattern: RegExp;
  readonly fields: readonly string[];
  /** As `:publish`, or empty. */
  readonly verb: string;
  /** The field that the body stands for; `*` for the whole request. */
  readonly body: string | undefined;
};

/** The paths of a method, by its annotation. */
export function routesOf({ name, parsedOptions }: Method): Route[] {
  const options: readonly Readonly<Record<string, HttpRule>>[] = parsedOptions ?? [];
  const rules = options
    .flatMap((option) => option['(google.api.http)'] ?? [])
    .flatMap((rule) => [rule, rule.additional_bindings ?? []].flat());
  const routes = rules.flatMap((rule) =>
    httpMethods.flatMap((method) => (rule[method] ? routeOf(method, rule[method], rule.body) : [])),
  );
  // Pub/Sub binds it to GET in its service configuration, which the protos do not hold.
  return name === 'GetIamPolicy'
    ? routes.flatMap((route) => [route, { ...route, httpMethod: 'GET', body: undefined }])
    : routes;
}

const pair = '/[^/]+/[^/]+';

/**
 * By their templates a document and a collection have the same path; Firestore tells them apart by
 * the number of segments.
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
 * The route of a request, and the fields that its path gives.
 * @throws NOT_FOUND that names what the resource has instead
 */
export function findRoute<R extends Route>(routes: readonly R[], httpMethod: string, path: string) {
  // Any other colon is part of a name.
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
