/**
 * A resource as `terraform show -json` has it after apply: every value is known, blocks are lists.
 */
export type Applied = {
  readonly address: string;
  readonly type: string;
  readonly values: Fields;
  /** Addresses, without keys, of everything that it waited for; absent where that is not known. */
  readonly waitedFor?: readonly string[];
};
export type Fields = Readonly<Record<string, unknown>>;
/** What the project holds that this deployment has not made. */
export type Existing = Pick<Applied, 'type' | 'values'>;

/** Everything that was applied. */
export type World = {
  all(type?: string): readonly Applied[];
  /** The one of that full name; short names are understood. */
  named(type: string, name: string): Applied | undefined;
  /** Everything of a type that is in the project, applied or not. */
  there(type: string): readonly Existing[];
};

type ShownResource = Applied & { readonly mode: string; readonly depends_on?: readonly string[] };
type ShownModule = {
  readonly resources?: readonly ShownResource[];
  readonly child_modules?: readonly ShownModule[];
};
/** As far as it is read: a state has `values`, a plan `planned_values`. */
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

/** Whether one resource began only when another was there. */
export const hasWaitedFor = ({ waitedFor }: Applied, { address }: Applied): boolean =>
  waitedFor === undefined || waitedFor.includes(address.replaceAll(/\[[^\]]*\]/g, ''));

/** Whether two names, full or short, are of one resource. */
export const isSame = (one: string, other: string): boolean =>
  one === other || one.endsWith(`/${other}`) || other.endsWith(`/${one}`);

export const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

/** The first block of a name. */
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
