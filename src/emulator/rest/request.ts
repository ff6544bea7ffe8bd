import protobuf, { type Type } from 'protobufjs';
import {
  type Fields,
  fieldOf,
  MappingError,
  messageIn,
  valueIn,
} from '../../shared/core/schemas/proto-json.ts';
import { invalidArgument } from '../core/grpc.ts';
import type { Route } from './routes.ts';

/** Query parameters that all Google APIs accept, and that are not request fields. */
const systemParameters =
  /^(\$.*|alt|prettyPrint|key|access_token|oauth_token|quotaUser|fields|callback)$/;

export type Given = {
  readonly body: unknown;
  readonly query: URLSearchParams;
  readonly named: readonly (readonly [string, string])[];
};

/** Builds the request message from the body, query string and path. @throws INVALID_ARGUMENT */
export function requestOf(type: Type, route: Route, given: Given): Fields {
  try {
    return combine(type, route, given);
  } catch (error) {
    throw error instanceof MappingError ? invalidArgument(error.message) : error;
  }
}

function combine(type: Type, route: Route, { body, query, named }: Given): Fields {
  const request =
    route.body === undefined
      ? {}
      : messageIn(type, '', route.body === '*' ? body : { [route.body]: body });
  for (const [path, text] of query) {
    if (systemParameters.test(path)) continue;
    const { holder, field } = resolveField(type, request, path);
    if (field.map) throw invalidArgument(`${path} is a map, which no query can hold`);
    const value = valueIn(field, path, text);
    holder[field.name] = field.repeated ? [holder[field.name] ?? [], value].flat() : value;
  }
  // A resource name in the path overrides a name in the body.
  for (const [path, name] of named) {
    const { holder, field } = resolveField(type, request, path);
    holder[field.name] = name;
  }
  return request;
}

/**
 * Resolves a path such as `document.name` to the field and its parent message, creating missing
 * parents.
 */
function resolveField(
  type: Type,
  holder: Fields,
  path: string,
): { readonly holder: Fields; readonly field: protobuf.Field } {
  const [name = '', ...inner] = path.split('.');
  const field = fieldOf(type, name, 'the query');
  if (inner.length === 0) return { holder, field };
  if (field.repeated || field.map || !(field.resolvedType instanceof protobuf.Type))
    throw invalidArgument(`the query names ${path}, and ${name} is not a single message`);
  holder[field.name] ??= {};
  return resolveField(field.resolvedType, holder[field.name] as Fields, inner.join('.'));
}
