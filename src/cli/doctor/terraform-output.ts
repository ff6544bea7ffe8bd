import { savedJson } from '../../emulator/saved-json.ts';
import { invalid, textOf } from '../../shared/core/errors.ts';
import { readFileArgument } from '../command-line/json-argument.ts';
import { type Feature, features } from './decide-scope.ts';

type Variables = Readonly<Record<string, string>>;

export type TerraformOutput = {
  readonly variables: Variables;
  /** The full names in the output of that name. */
  readonly subscriptions: readonly string[];
  /** With the variables of one output, the subscriptions of the root module's functions. */
  readonly functionSubscriptions?: readonly string[];
  /**
   * For a root module without a release: its features, and the subscription of the function whose
   * variables these are.
   */
  readonly root?: {
    readonly features: readonly Feature[];
    readonly subscriptions: readonly string[];
  };
};

const isVariables = (value: unknown): value is Variables =>
  typeof Object(value).GOOGLE_CLOUD_PROJECT === 'string' &&
  Object.values(Object(value)).every((one) => typeof one === 'string');

const fullNames = (values: readonly unknown[]): string[] =>
  values.map(String).filter((name) => /^projects\/[^/]+\/subscriptions\/[^/]+$/.test(name));

/**
 * The variables in the JSON of `terraform output -json`, with or without the name of an output.
 * @throws INVALID_SETTINGS, which never quotes the JSON: it holds sensitive outputs too
 */
export function parseTerraformOutput(file: Uint8Array): TerraformOutput {
  let outputs: Record<string, { readonly value?: unknown } | null>;
  try {
    outputs = Object(savedJson(file));
  } catch {
    throw invalid('--terraform is not JSON; pass the output of `terraform output -json`');
  }
  const chosen = [outputs, outputs.environment?.value].find(isVariables);
  const byKey = Object(outputs.subscriptions?.value);
  const subscriptions = fullNames(Object.values(byKey));
  if (chosen) return { variables: chosen, subscriptions };
  const maps = Object.entries(outputs).flatMap(([name, output]) =>
    isVariables(output?.value) ? [[name, output.value] as const] : [],
  );
  const [first] = maps;
  if (first && maps.length === 1) {
    const functionSubscriptions = fullNames(features.map((feature) => byKey[feature]));
    return {
      variables: first[1],
      subscriptions: [],
      ...(functionSubscriptions.length > 0 && { functionSubscriptions }),
    };
  }
  const byFunction = Object(outputs.environment?.value ?? outputs);
  const deployed = features.filter((feature) => isVariables(byFunction[feature]));
  const [own] = deployed;
  if (own && !first)
    return {
      variables: byFunction[own],
      subscriptions,
      root: { features: deployed, subscriptions: fullNames([byKey[own]]) },
    };
  throw invalid(
    first
      ? `--terraform has the variables of several services (${maps.map(([name]) => name).join(', ')}); pass \`terraform output -json ${first[0]}\``
      : '--terraform has no output with GOOGLE_CLOUD_PROJECT; add `output "environment" { value = module.NAME.environment }` of the library module or the root module, and apply',
  );
}

/** @param path `-` for standard input @throws INVALID_SETTINGS */
export async function readTerraformOutput(path: string): Promise<TerraformOutput> {
  const file = await readFileArgument(path).catch((error: unknown) => {
    throw invalid(`--terraform cannot be read: ${textOf(error)}`);
  });
  return parseTerraformOutput(file);
}
