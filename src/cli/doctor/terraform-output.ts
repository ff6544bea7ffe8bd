import { savedJson } from '../../emulator/saved-json.ts';
import {
  type FunctionKind,
  functionKinds,
  subscriptionOfDeadLetterTopic,
} from '../../operator/subscriptions/decide-function.ts';
import { invalid, textOf } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { readFileArgument } from '../command-line/json-argument.ts';

type Variables = Readonly<Record<string, string>>;

/** A function that Terraform's root module has deployed. */
export type DeployedFunction = {
  /** The function's key in Terraform's outputs, such as `fifo` or `route-billing`. */
  readonly name: string;
  readonly kind: FunctionKind;
  readonly variables: Environment;
  /** The function's subscription; empty if the outputs do not show it. */
  readonly subscription: string;
};

export type TerraformOutput = {
  /**
   * The environment variables of the user's own service; absent if Terraform's outputs describe
   * only the toolkit's functions.
   */
  readonly variables?: Variables;
  /** The full names of the subscriptions of the user's own service. */
  readonly subscriptions: readonly string[];
  /**
   * The subscriptions of the toolkit's functions, if Terraform's outputs describe both these
   * functions and the user's own service.
   */
  readonly functionSubscriptions?: readonly string[];
  /**
   * The deployed functions. The dedup function is last, because doctor takes the database from the
   * first function, and the dedup function may have none.
   */
  readonly functions?: readonly DeployedFunction[];
};

const isVariables = (value: unknown): value is Variables =>
  typeof Object(value).GOOGLE_CLOUD_PROJECT === 'string' &&
  Object.values(Object(value)).every((one) => typeof one === 'string');

const fullNames = (values: readonly unknown[]): string[] =>
  values.map(String).filter((name) => /^projects\/[^/]+\/subscriptions\/[^/]+$/.test(name));

/** Finds the keys of a Terraform output that name functions, such as `fifo` or `route-billing`. */
const functionKeysIn = (output: object) =>
  functionKinds.flatMap((kind) =>
    Object.keys(output)
      .filter((name) => (kind === 'route' ? name.startsWith('route-') : name === kind))
      .map((name) => ({ name, kind })),
  );

type Output = Readonly<Record<string, unknown>>;

const functionsIn = (environments: Output, subscriptions: Output): DeployedFunction[] =>
  functionKeysIn(environments).flatMap(({ name, kind }) => {
    const variables = environments[name];
    if (!isVariables(variables)) return [];
    const subscription =
      fullNames([subscriptions[name]])[0] ??
      variables.SUBSCRIPTION ??
      subscriptionOfDeadLetterTopic(variables.DEAD_LETTER_TOPIC ?? '');
    return { name, kind, variables, subscription: subscription ?? '' };
  });

/**
 * Parses the JSON of `terraform output -json`, run with or without the name of an output.
 * @throws INVALID_SETTINGS, which never quotes the JSON, because the JSON holds sensitive outputs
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
  const functions = functionsIn(Object(outputs.environment?.value ?? outputs), byKey);
  if (first && maps.length === 1) {
    const functionSubscriptions = [
      ...new Set([
        ...fullNames(functionKeysIn(byKey).map(({ name }) => byKey[name])),
        ...functions.flatMap(({ subscription }) => subscription || []),
      ]),
    ];
    return { variables: first[1], subscriptions: [], functionSubscriptions, functions };
  }
  if (functions.length > 0 && !first) return { subscriptions: [], functions };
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

export const queuesOf = (functions: readonly DeployedFunction[]): string[] =>
  functions.flatMap(({ variables }) => variables.TASK_QUEUES?.split(',').filter(Boolean) ?? []);
