import { alreadyExists, invalidArgument, notFound, type RpcError } from '../core/grpc.ts';

type Kind = 'topics' | 'subscriptions' | 'snapshots' | 'schemas';

const id = /^(?!goog)[A-Za-z][\w.~+%-]{2,254}$/;

/** Validates a resource name such as `projects/P/topics/T`. */
export function checkName(kind: Kind, name: string): string {
  const [projects, project, kindGiven, resource, ...rest] = name.split('/');
  if (
    projects !== 'projects' ||
    !project ||
    kindGiven !== kind ||
    rest.length > 0 ||
    !id.test(resource ?? '')
  ) {
    throw invalidArgument(
      `"${name}" is not a name of the form projects/PROJECT/${kind}/ID, with an ID of 3 to 255 of A-Z, a-z, 0-9 and -_.~+%, first a letter and not "goog"`,
    );
  }
  return name;
}

export function checkProject(project: string): string {
  if (!/^projects\/[^/]+$/.test(project))
    throw invalidArgument(`"${project}" is not a name of the form projects/PROJECT`);
  return project;
}

export const projectOf = (name: string): string => name.split('/').slice(0, 2).join('/');

const idOf = (name: string) => name.slice(name.lastIndexOf('/') + 1);

/**
 * The messages of `missing` and `taken` start with the service's wording, which programs match on.
 */
export const missing = (kind: string, name: string): RpcError =>
  notFound(`Resource not found (resource=${idOf(name)}). The ${kind} ${name} does not exist`);
export const taken = (kind: string, name: string): RpcError =>
  alreadyExists(
    `Resource already exists in the project (resource=${idOf(name)}). The ${kind} ${name} exists`,
  );

/** @throws INVALID_ARGUMENT for a malformed name; NOT_FOUND */
export function findIn<Resource>(
  resources: ReadonlyMap<string, Resource>,
  kind: Kind,
  name: string,
): Resource {
  const found = resources.get(checkName(kind, name));
  if (!found) throw missing(kind.slice(0, -1), name);
  return found;
}

export type Mask = { readonly updateMask: { readonly paths: readonly string[] } | null };

/** The topic name that a subscription or snapshot reports after its topic is deleted. */
export const deletedTopic = '_deleted-topic_';
