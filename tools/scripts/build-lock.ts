type Ranges = Readonly<Record<string, string>>;

type Locked = {
  readonly version?: string;
  readonly dependencies?: Ranges;
  readonly optionalDependencies?: Ranges;
  readonly peerDependencies?: Ranges;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
  readonly [field: string]: unknown;
};

/** The `packages` of a `package-lock.json`, by folder. The project's own folder is `''`. */
export type LockedPackages = Readonly<Record<string, Locked>>;

/**
 * Flags describe a package's role in one project, and `resolved` names the registry of the machine
 * that wrote the lock file.
 */
const notCopied = ['dev', 'devOptional', 'optional', 'peer', 'resolved'];

/**
 * A lock file for `manifest` with the part of the repository's tree that its dependencies need, at
 * the same versions and in the same folders.
 * @throws if the repository's lock file lacks a required package
 */
export function lockOf(
  manifest: Locked & { readonly name: string },
  repository: LockedPackages,
): object {
  const { name, dependencies = {}, engines } = manifest;
  const own = { name, dependencies, engines };
  const tree = { ...repository, '': own };
  const required = reachable(tree, { optional: false, peers: true });
  const withoutPeers = reachable(tree, { optional: true, peers: false });
  const all = reachable(tree, { optional: true, peers: true });
  const packages = Object.entries<Locked>(tree)
    .filter(([folder]) => all.has(folder))
    .map(([folder, locked]) => [
      folder,
      {
        ...Object.fromEntries(
          Object.entries(locked).filter(([field]) => !notCopied.includes(field)),
        ),
        ...(!required.has(folder) && { optional: true }),
        ...(!withoutPeers.has(folder) && { peer: true }),
      },
    ]);
  return { name, lockfileVersion: 3, requires: true, packages: Object.fromEntries(packages) };
}

/**
 * The folders that the project needs, directly or not. npm installs no optional peer dependency by
 * itself.
 */
function reachable(
  tree: LockedPackages,
  follow: { readonly optional: boolean; readonly peers: boolean },
): ReadonlySet<string> {
  const folders = new Set(['']);
  for (const folder of folders) {
    const {
      dependencies = {},
      optionalDependencies = {},
      peerDependencies = {},
      peerDependenciesMeta = {},
    } = tree[folder] ?? {};
    const peers = Object.keys(peerDependencies).filter(
      (name) => !peerDependenciesMeta[name]?.optional,
    );
    const names = [
      ...Object.keys(dependencies),
      ...(follow.optional ? Object.keys(optionalDependencies) : []),
      ...(follow.peers ? peers : []),
    ];
    for (const name of names) {
      const found = resolved(tree, folder, name);
      if (found) folders.add(found);
      else if (!(name in optionalDependencies))
        throw new Error(`package-lock.json lacks ${name}, which ${folder || 'a deployable'} needs`);
    }
  }
  return folders;
}

/** The folder in which Node finds a package: the nearest `node_modules` that has it. */
function resolved(tree: LockedPackages, from: string, name: string): string | undefined {
  const folder = `${from && `${from}/`}node_modules/${name}`;
  if (folder in tree) return folder;
  return from
    ? resolved(tree, from.slice(0, Math.max(0, from.lastIndexOf('/node_modules/'))), name)
    : undefined;
}
