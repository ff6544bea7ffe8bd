import { type Call, failure, ok, type Reply } from './call.ts';
import { type Json, objectOf, withoutDefaults } from './json.ts';
import { outputFields } from './output-fields.ts';

/** Stores any resource, without validation. A key is the API and the resource's name: `API/NAME`. */
export interface Resources {
  readonly stored: Map<string, Json>;
  /** Answers a standard method: get, list, create, update or delete. */
  answer(call: Call): Reply;
}

/** The field of a list response, where it differs from the collection. */
const listFields: Readonly<Record<string, string>> = { serviceAccounts: 'accounts', o: 'items' };

/** Collections and ids alternate in a name, except for Compute Engine's `global`. */
function collectionOf(path: string): { readonly name: string; readonly isWhole: boolean } {
  const segments = path.split('/').filter((segment) => segment !== 'global');
  const isWhole = segments.length % 2 === 1;
  return { name: segments.at(isWhole ? -1 : -2) ?? '', isWhole };
}

const lastSegment = (name: string): string => name.slice(name.lastIndexOf('/') + 1);

/** The id that the caller chose for a new resource, if any. */
function requestedId({ path, query, body }: Call): string | undefined {
  if (body.accountId) return `${body.accountId}@${path.split('/')[1]}.iam.gserviceaccount.com`;
  const id = [...query].find(([name]) => /(Id|_id)$/.test(name))?.[1] ?? body.id ?? body.name;
  return typeof id === 'string' ? lastSegment(id) : undefined;
}

/** A field that the update mask names and the body lacks is cleared. */
function updated(current: Json | undefined, { query, body }: Call): Json {
  const masked = query.get('updateMask')?.split(',') ?? [];
  return { ...current, ...Object.fromEntries(masked.map((field) => [field, undefined])), ...body };
}

export function createResources(): Resources {
  const stored = new Map<string, Json>();
  let lastId = 0;

  const below = (key: string) => [...stored].filter(([other]) => other.startsWith(`${key}/`));

  function save(api: string, name: string, given: Json): Reply {
    const input = { ...withoutDefaults(given), name };
    const output = outputFields[`${api} ${collectionOf(name).name}`]?.(input, lastSegment(name));
    const resource = { ...input, ...output };
    stored.set(`${api}/${name}`, resource);
    return ok(resource);
  }

  function create(call: Call): Reply {
    const { api, path, body } = call;
    const name = `${path}/${requestedId(call) ?? ++lastId}`;
    // App Engine updates a version by creating it again.
    if (stored.has(`${api}/${name}`) && !path.endsWith('/versions'))
      return failure(409, `${name} already exists`);
    return save(api, name, body.accountId ? objectOf(body.serviceAccount) : body);
  }

  /** Every Firestore field exists. An update overrides its settings, and an empty one resets them. */
  function overrideField({ api, path, body }: Call): Reply {
    if (body.indexConfig || body.ttlConfig) return save(api, path, body);
    stored.delete(`${api}/${path}`);
    return ok();
  }

  function answer(call: Call): Reply {
    const { api, method, path } = call;
    const key = `${api}/${path}`;
    const collection = collectionOf(path);
    const current = stored.get(key);
    if (method === 'POST') return create(call);
    if (method === 'GET' && collection.isWhole) {
      const field = listFields[collection.name] ?? collection.name;
      return ok({ [field]: below(key).map(([, resource]) => resource) });
    }
    // An App Engine service exists only through its versions.
    if (method === 'DELETE' && (current || below(key).length > 0)) {
      for (const [child] of below(key)) stored.delete(child);
      stored.delete(key);
      return ok();
    }
    if (method === 'PATCH' && collection.name === 'fields') return overrideField(call);
    if (!current) return failure(404, `${path} was not found`);
    return method === 'GET' ? ok(current) : save(api, path, updated(current, call));
  }

  return { stored, answer };
}
