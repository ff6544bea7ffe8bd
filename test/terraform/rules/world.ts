/**
 * A resource as `terraform show -json` prints it after apply. Every value is known, and blocks are
 * lists.
 */
export type Applied = {
  readonly address: string;
  readonly type: string;
  readonly values: Fields;
  /** The addresses of the resource's dependencies, without instance keys. Absent if unknown. */
  readonly waitedFor?: readonly string[];
};
export type Fields = Readonly<Record<string, unknown>>;
/** A resource in the project that this deployment did not create. */
export type Existing = Pick<Applied, 'type' | 'values'>;

/** All resources that Terraform has applied, with ways to look them up. */
export type World = {
  all(type?: string): readonly Applied[];
  /** Finds an applied resource by its full or short name. */
  named(type: string, name: string): Applied | undefined;
  /** All resources of a type in the project, whether applied or pre-existing. */
  there(type: string): readonly Existing[];
};

type ShownResource = Applied & { readonly mode: string; readonly depends_on?: readonly string[] };
type ShownModule = {
  readonly resources?: readonly ShownResource[];
  readonly child_modules?: readonly ShownModule[];
};
/** The used parts of `terraform show -json`. A state has `values`, and a plan `planned_values`. */
export type Shown = {
  readonly values?: { readonly root_module?: ShownModule };
  readonly planned_values?: { readonly root_module?: ShownModule };
};

export const worldOf = (shown: Shown, existing: readonly Existing[] = []): World =>
  createWorld(
    shown.values
      ? resourcesOf(shown.values.root_module)
      : // A plan does not say what waits for what.
        resourcesOf(shown.planned_values?.root_module).map(
          ({ waitedFor: _, ...resource }) => resource,
        ),
    existing,
  );

export function createWorld(
  resources: readonly Applied[],
  existing: readonly Existing[] = [],
): World {
  const all = (type?: string) =>
    resources.filter((resource) => type === undefined || resource.type === type);
  return {
    all,
    named: (type, name) => all(type).find(({ values }) => isSame(textOf(values.id), name)),
    there: (type) => [...all(type), ...existing.filter((resource) => resource.type === type)],
  };
}

const resourcesOf = ({
  resources = [],
  child_modules = [],
}: ShownModule = {}): readonly Applied[] => [
  ...resources
    .filter(({ mode }) => mode === 'managed')
    .map(({ address, type, values = {}, depends_on = [] }) => ({
      address,
      type,
      values,
      waitedFor: depends_on,
    })),
  ...child_modules.flatMap(resourcesOf),
];

/** Whether the first resource depends on the second. True if its dependencies are unknown. */
export const hasWaitedFor = ({ waitedFor }: Applied, { address }: Applied): boolean =>
  waitedFor === undefined || waitedFor.includes(address.replaceAll(/\[[^\]]*\]/g, ''));

/** Whether two full or short names refer to the same resource. */
export const isSame = (one: string, other: string): boolean =>
  one === other || one.endsWith(`/${other}`) || other.endsWith(`/${one}`);

export const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

/** The first nested block with this name. */
export const blockOf = (fields: Fields | undefined, name: string): Fields | undefined => {
  const blocks = fields?.[name];
  return Array.isArray(blocks) ? (blocks[0] as Fields | undefined) : undefined;
};

export const secondsOf = (duration: unknown): number | undefined =>
  typeof duration === 'string' && /^[\d.]+s$/.test(duration)
    ? Number(duration.slice(0, -1))
    : undefined;

/** A rule that holds in every deployment; each finding names the resource and what to change. */
export type Rule = {
  readonly name: string;
  readonly findings: (world: World) => readonly string[];
};
