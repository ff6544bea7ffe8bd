import { savedJson } from '../../emulator/saved-json.ts';
import {
  type FunctionKind,
  functionKinds,
  subscriptionOfDeadLetterTopic,
} from '../../operator/subscriptions/decide-function.ts';
import { readEnvironment } from '../../runtime/config/settings.ts';
import { invalid, textOf } from '../../shared/core/errors.ts';
import type { Environment } from '../../shared/core/options.ts';
import { readFileArgument } from '../command-line/json-argument.ts';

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
  readonly variables?: Environment;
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

/** Terraform keeps the type of a number, a boolean or a null that is merged into the variables. */
function variablesIn(output: unknown): Environment | undefined {
  if (typeof Object(output).GOOGLE_CLOUD_PROJECT !== 'string') return undefined;
  const texts = Object.entries(Object(output))
    .filter(([, value]) => value !== null)
    .map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)]);
  return readEnvironment(Object.fromEntries(texts));
}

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
    const variables = variablesIn(environments[name]);
    if (!variables) return [];
    const subscription =
      fullNames([subscriptions[name]])[0] ??
      variables.SUBSCRIPTION ??
      subscriptionOfDeadLetterTopic(variables.DEAD_LETTER_TOPIC ?? '');
    return { name, kind, variables, subscription: subscription ?? '' };
  });

/**
 * Reads the outputs `environment`, `connect_environment` and `subscriptions` in the JSON of
 * `terraform output -json`, or the value of one output with variables.
 * @throws INVALID_SETTINGS, which never quotes the JSON, because the JSON holds sensitive outputs
 */
export function parseTerraformOutput(file: Uint8Array): TerraformOutput {
  const advice = 'pass the output of `terraform output -json`';
  let outputs: Record<string, { readonly value?: unknown } | null>;
  try {
    outputs = Object(savedJson(file));
  } catch (error) {
    if (error instanceof SyntaxError) throw invalid(`--terraform is not JSON; ${advice}`);
    throw invalid(`--terraform cannot be read: ${textOf(error)}`);
  }
  if (typeof outputs.terraform_version === 'string')
    throw invalid(`--terraform is Terraform's state or plan; ${advice}`);
  const environment = Object(outputs.environment?.value ?? outputs);
  const byKey = Object(outputs.subscriptions?.value);
  const own = variablesIn(environment);
  if (own) return { variables: own, subscriptions: fullNames(Object.values(byKey)) };
  const functions = functionsIn(environment, byKey);
  const variables = variablesIn(outputs.connect_environment?.value);
  if (variables) {
    const functionSubscriptions = [
      ...new Set([
        ...fullNames(functionKeysIn(byKey).map(({ name }) => byKey[name])),
        ...functions.flatMap(({ subscription }) => subscription || []),
      ]),
    ];
    return { variables, subscriptions: [], functionSubscriptions, functions };
  }
  if (functions.length > 0) return { subscriptions: [], functions };
  throw invalid(
    '--terraform has no output named environment with GOOGLE_CLOUD_PROJECT; add `output "environment" { value = module.NAME.environment }` of the library module or the root module, and apply. For an output with another name, pass `terraform output -json NAME`',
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
