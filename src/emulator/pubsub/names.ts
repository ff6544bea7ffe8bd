import { alreadyExists, invalidArgument, notFound, type RpcError } from '../core/grpc.ts';

const id = /^(?!goog)[A-Za-z][\w.~+%-]{2,254}$/;

/** Validates a resource name such as `projects/P/topics/T`. */
export function checkName(
  kind: 'topics' | 'subscriptions' | 'snapshots' | 'schemas',
  name: string,
): string {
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

export type Paging = { readonly pageSize: number; readonly pageToken: string };
export type Mask = { readonly updateMask: { readonly paths: readonly string[] } | null };

const maxPageSize = 1_000;

/**
 * Returns one page of a list that is in creation order. The page token is the next page's offset.
 */
export function page<T>(
  all: readonly T[],
  { pageSize, pageToken }: Paging,
): { items: T[]; nextPageToken: string } {
  const from = pageToken === '' ? 0 : Number(pageToken);
  if (pageSize < 0) throw invalidArgument(`page_size is ${pageSize}; it must not be negative`);
  if (!Number.isSafeInteger(from) || from < 0)
    throw invalidArgument(`page_token "${pageToken}" was not issued by this service`);
  const end = from + (pageSize === 0 ? maxPageSize : Math.min(pageSize, maxPageSize));
  return { items: all.slice(from, end), nextPageToken: end < all.length ? String(end) : '' };
}

/** The topic name that a subscription or snapshot reports after its topic is deleted. */
export const deletedTopic = '_deleted-topic_';
