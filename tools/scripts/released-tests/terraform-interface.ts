import { parse } from '@cdktf/hcl2json';

/** The default of each input and of each attribute of an input, as text, and the outputs of a module. */
export interface ModuleInterface {
  readonly inputs: ReadonlyMap<string, string>;
  readonly outputs: readonly string[];
}

const required = 'required';

/** The attributes of the objects in a type, by paths such as `cache.tier`. */
function attributesOf(variable: string, type: string): Map<string, string> {
  const tokens = (type.match(/"(?:\\.|[^"\\])*"|(?:#|\/\/).*|[\w.-]+\(?|\S/g) ?? []).filter(
    (token) => !/^(#|\/\/)/.test(token),
  );
  const attributes = new Map<string, string>();
  const calls: { name: string; attribute?: string; value?: string }[] = [];
  const path = () => [variable, ...calls.flatMap(({ attribute }) => attribute ?? [])].join('.');
  for (const [index, token] of tokens.entries()) {
    const call = calls.at(-1);
    if (token === ')') {
      calls.pop();
      if (call?.name === 'optional(') attributes.set(path(), call.value ?? 'null');
    } else if (token.endsWith('(')) calls.push({ name: token });
    else if (call?.value !== undefined) call.value += token;
    else if (call?.name === 'optional(' && token === ',') call.value = '';
    else if (call?.name === 'object(' && tokens[index + 1] === '=') {
      call.attribute = token;
      attributes.set(path(), required);
    }
  }
  return attributes;
}

/** @param files the texts of the module's `.tf` files */
export async function interfaceOf(files: readonly string[]): Promise<ModuleInterface> {
  const { variable = {}, output = {} } = await parse('module.tf', files.join('\n'));
  const variables = Object.entries<[{ type?: string; default?: unknown }]>(variable);
  return {
    inputs: new Map(
      variables.flatMap(([name, [body]]) => [
        [name, JSON.stringify(body.default) ?? required] as const,
        ...attributesOf(name, body.type ?? ''),
      ]),
    ),
    outputs: Object.keys(output),
  };
}

/** What would break a configuration. The released tests do not read every output and default. */
export function breaksOf(released: ModuleInterface, current: ModuleInterface): string[] {
  const changed = [...released.inputs].flatMap(([name, before]) => {
    const now = current.inputs.get(name);
    if (now === undefined) return [`the input ${name} is gone`];
    return before === required || before === now ? [] : [`${name} was ${before}, and is ${now}`];
  });
  const isReachable = (name: string) =>
    !name.includes('.') || released.inputs.has(name.replace(/\.[^.]+$/, ''));
  const added = [...current.inputs]
    .filter(([name, value]) => value === required && !released.inputs.has(name))
    .flatMap(([name]) => (isReachable(name) ? [`the new input ${name} is required`] : []));
  const gone = released.outputs.filter((name) => !current.outputs.includes(name));
  return [...changed, ...added, ...gone.map((name) => `the output ${name} is gone`)];
}
