import { needApis } from './apis.ts';
import { ApiError, type WritableCloud } from './cloud.ts';
import { withComputedValues } from './computed-values.ts';
import { broken } from './constraints.ts';
import { readData } from './data.ts';
import type { Hooks } from './hooks.ts';
import { plan } from './plan.ts';
import { type Block, googleSchema, type Schema } from './schema.ts';
import { completed, fromBytes, text, toBytes, type Values } from './values.ts';
import { schemaMessage } from './wire.ts';

type Dynamic = { readonly msgpack: Uint8Array };
type Diagnostic = { readonly severity: 'ERROR'; readonly summary: string };
type Request = {
  readonly typeName: string;
  readonly config: Dynamic;
  readonly priorState: Dynamic;
  readonly proposedNewState: Dynamic;
  readonly plannedState: Dynamic;
  readonly currentState: Dynamic;
  readonly rawState: { readonly json: Uint8Array };
  readonly id: string;
};
export type Methods = Readonly<Record<string, (request: Request) => Promise<object> | object>>;

export type MethodsParts = {
  readonly cloud: WritableCloud;
  readonly configure: (config: Values) => void;
  readonly hooks: Hooks;
};

/** The methods of tfplugin5.Provider. */
export function createMethods(
  { cloud, configure, hooks }: MethodsParts,
  schema: Schema = googleSchema,
): Methods {
  const resource = (type: string) => blockOf(schema.resources, type);
  const dynamic = (block: Block, values: Values | null): Dynamic => ({
    msgpack: toBytes(block, values),
  });
  return {
    GetSchema: () => ({
      provider: schemaMessage(schema.provider),
      resourceSchemas: Object.fromEntries(
        [...schema.resources].map(([type, block]) => [type, schemaMessage(block)]),
      ),
      dataSourceSchemas: Object.fromEntries(
        [...schema.data].map(([type, block]) => [type, schemaMessage(block)]),
      ),
    }),
    PrepareProviderConfig: ({ config }) => ({ preparedConfig: config }),
    ValidateResourceTypeConfig: ({ typeName, config }) => ({
      diagnostics: broken(typeName, read(config), resource(typeName)).map((reason) =>
        refusal(`${typeName}: ${reason}`),
      ),
    }),
    ValidateDataSourceConfig: () => ({}),
    UpgradeResourceState: ({ typeName, rawState }) => {
      const kept = JSON.parse(Buffer.from(rawState.json).toString()) as Values;
      return { upgradedState: dynamic(resource(typeName), completed(resource(typeName), kept)) };
    },
    Configure: ({ config }) => {
      configure(read(config));
      return {};
    },
    ReadResource: ({ typeName, currentState }) =>
      answered('newState', async () => {
        const values = read(currentState);
        const found = cloud.find(typeName, text(values.id));
        const isThere = found && ((await hooks[typeName]?.isThere?.(found, cloud)) ?? true);
        return dynamic(resource(typeName), isThere ? found : null);
      }),
    PlanResourceChange: ({ typeName, priorState, proposedNewState }) => {
      const proposed = fromBytes(proposedNewState.msgpack);
      if (proposed === null) return { plannedState: proposedNewState, legacyTypeSystem: true };
      const block = resource(typeName);
      const { planned, replace } = plan(typeName, block, fromBytes(priorState.msgpack), proposed);
      const requiresReplace = replace.map((name) => ({ steps: [{ attributeName: name }] }));
      return { plannedState: dynamic(block, planned), requiresReplace, legacyTypeSystem: true };
    },
    ApplyResourceChange: async ({ typeName, priorState, plannedState }) => {
      const block = resource(typeName);
      const before = fromBytes(priorState.msgpack);
      const planned = fromBytes(plannedState.msgpack);
      const answer = await answered('newState', async () =>
        dynamic(block, await applied(typeName, before, planned, cloud, hooks)),
      );
      // If the change failed, the prior state remains.
      return { newState: priorState, legacyTypeSystem: true, ...answer };
    },
    ImportResourceState: ({ typeName, id }) => {
      const found = cloud.find(typeName, id);
      if (!found) return { diagnostics: [refusal(`${typeName} ${id} was not found`)] };
      return { importedResources: [{ typeName, state: dynamic(resource(typeName), found) }] };
    },
    ReadDataSource: ({ typeName, config }) => {
      const block = blockOf(schema.data, typeName);
      return answered('state', async () =>
        dynamic(block, readData(typeName, block, read(config), cloud)),
      );
    },
    Stop: () => ({}),
  };
}

function blockOf(blocks: ReadonlyMap<string, Block>, type: string): Block {
  const block = blocks.get(type);
  if (!block) throw new Error(`the schema knows no ${type}`);
  return block;
}

const read = ({ msgpack }: Dynamic): Values => fromBytes(msgpack) ?? {};
const refusal = (summary: string): Diagnostic => ({ severity: 'ERROR', summary });

async function answered(field: string, make: () => Promise<Dynamic>): Promise<object> {
  try {
    return { [field]: await make() };
  } catch (error) {
    const summary =
      error instanceof Error
        ? error instanceof ApiError
          ? error.message
          : String(error.stack)
        : String(error);
    return { diagnostics: [refusal(summary)] };
  }
}

/** Creates, updates or deletes a resource, and resolves to its new state. */
async function applied(
  type: string,
  before: Values | null,
  planned: Values | null,
  cloud: WritableCloud,
  hooks: Hooks,
): Promise<Values | null> {
  const hook = hooks[type];
  if (planned === null) {
    if (before && cloud.remove(type, before) === 'deleted') await hook?.delete?.(before, cloud);
    return null;
  }
  if (before === null) {
    const wanted = withComputedValues(type, planned, cloud.project);
    needApis(type, cloud);
    cloud.create(type, wanted);
    try {
      const decided = await hook?.create?.(wanted, cloud);
      const values = decided ? withComputedValues(type, planned, cloud.project, decided) : wanted;
      cloud.update(type, values);
      return values;
    } catch (error) {
      cloud.remove(type, wanted);
      throw error;
    }
  }
  const wanted = withComputedValues(type, planned, cloud.project);
  const decided = await hook?.update?.(wanted, before, cloud);
  const values = decided ? withComputedValues(type, planned, cloud.project, decided) : wanted;
  cloud.update(type, values);
  return values;
}
