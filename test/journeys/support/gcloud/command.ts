/** The arguments of a command, after the words that name the command. */
export type Arguments = {
  /** The first positional argument. */
  readonly name: string;
  /** `projects/ID` */
  readonly project: string;
  has(flag: string): boolean;
  optional(flag: string): string | undefined;
  required(flag: string): string;
  repeated(flag: string): readonly string[];
};

export type Command = {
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
