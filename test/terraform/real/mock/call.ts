import type { Json } from './json.ts';

/** A REST request, split by Google's naming conventions. */
export interface Call {
  readonly api: string;
  readonly method: string;
  /** The resource or collection, such as `projects/p/secrets/s`. */
  readonly path: string;
  /** The custom method after the colon, such as `setIamPolicy`, or an empty string. */
  readonly verb: string;
  readonly query: URLSearchParams;
  /** The parsed JSON body. It is empty for an upload. */
  readonly body: Json;
  readonly bytes: Buffer;
}

export interface Reply {
  readonly status: number;
  readonly body: Json;
}

export const ok = (body: Json = {}): Reply => ({ status: 200, body });
export const failure = (status: number, message: string): Reply => ({
  status,
  body: { error: { code: status, message } },
});

const callPath = /^\/(\w+)\/(?:storage\/)?v\d\/(.+?)(?::(\w+))?$/;

/** @returns undefined if the path does not have the form `/API/VERSION/NAME` */
export function parseCall(method: string, url: URL, bytes: Buffer): Call | undefined {
  const [, api, path, verb = ''] = callPath.exec(decodeURIComponent(url.pathname)) ?? [];
  if (!api || !path) return undefined;
  const isUpload = api === 'upload';
  const call: Call = {
    api: isUpload ? 'storage' : api,
    method,
    // Replaces the wildcard project `-` with the project that the service account's email names.
    path: path.replace(/^projects\/-(?=\/serviceAccounts\/.+@([^.]+))/, 'projects/$1'),
    verb: isUpload ? 'upload' : verb,
    query: url.searchParams,
    body: isUpload || bytes.length === 0 ? {} : JSON.parse(bytes.toString()),
    bytes,
  };
  // Cloud Storage uses the path `/iam` instead of the methods `getIamPolicy` and `setIamPolicy`.
  if (call.api !== 'storage' || !path.endsWith('/iam')) return call;
  return {
    ...call,
    path: path.slice(0, -'/iam'.length),
    verb: method === 'GET' ? 'getIamPolicy' : 'setIamPolicy',
    body: { policy: call.body },
  };
}
