/** The arguments of a command, after the words that name the command. */
export type Arguments = {
  /** The first positional argument. */
  readonly name: string;
  /** All positional arguments. */
  readonly names: readonly string[];
  /** `projects/ID` */
  readonly project: string;
  /** The working directory. */
  readonly folder: string;
  /** Standard input, if a flag has the value `-`. */
  readonly input: string;
  has(flag: string): boolean;
  optional(flag: string): string | undefined;
  required(flag: string): string;
  repeated(flag: string): readonly string[];
};

export type Command = {
  /** The API that must be enabled first, such as `sqladmin`. */
  readonly api?: string;
  /** Other flags are refused. A flag that takes a value ends with `=`. */
  readonly flags?: readonly string[];
  /** A returned string is the command's output. */
  run(args: Arguments): unknown;
};

/** Commands by their words, such as `pubsub topics create`. */
export type Commands = Readonly<Record<string, Command>>;

/** Parses `a=1,b=2`. */
export const pairsOf = (text: string): Record<string, string> =>
  Object.fromEntries(text.split(',').map((pair) => pair.split(/=(.*)/s)));

export const fullName = (parent: string, kind: string, name: string) =>
  name.startsWith('projects/') ? name : `${parent}/${kind}/${name}`;

/**
 * An in-memory collection of one kind of resource, which throws errors like those of Google's APIs.
 */
export function namedResources<Resource>(kind: string) {
  const resources = new Map<string, Resource>();
  function get(name: string): Resource {
    const resource = resources.get(name);
    if (resource === undefined) throw new Error(`NOT_FOUND: ${kind} ${name}`);
    return resource;
  }
  return {
    get,
    names: () => [...resources.keys()],
    add(name: string, resource: Resource) {
      if (resources.has(name)) throw new Error(`ALREADY_EXISTS: ${kind} ${name}`);
      resources.set(name, resource);
    },
    remove(name: string): Resource {
      const resource = get(name);
      resources.delete(name);
      return resource;
    },
  };
}

/** Calls a REST API of the emulator, which validates the request. */
export const restApi = (base: string) => async (method: string, path: string, body?: object) => {
  const response = await fetch(`http://${base}/${path}`, {
    method,
    headers: { 'content-type': 'application/json', connection: 'close' },
    ...(body && { body: JSON.stringify(body) }),
  });
  const result = Object(await response.json());
  if (!response.ok) throw new Error(`${result.error.status}: ${result.error.message}`);
  return result;
};
