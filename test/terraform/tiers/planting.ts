import { startProvider } from '../provider/server.ts';
import { rules } from '../rules/all.ts';
import { type Shown, worldOf } from '../rules/world.ts';
import { type Planted, trees } from '../trees.ts';
import { copyOf, plant } from '../workspace.ts';
import { deploymentOf } from './deployment.ts';
import { tierA } from './tier-a.ts';
import { treeOfRepository } from './tier-b.ts';

type Fault = Pick<Planted, 'edits' | 'says'>;
type Sound = {
  /** What is found without a fault. */
  readonly findings: readonly string[];
  /** What is found with it. */
  look(fault: Fault): Promise<readonly string[]>;
  close(): Promise<void>;
};

const findingsOfTierA = async (root: string) =>
  (await tierA(root)).flatMap(({ findings }) => findings);

async function parsed(): Promise<Sound> {
  return {
    findings: await findingsOfTierA(treeOfRepository),
    async look({ edits }) {
      const workspace = copyOf(treeOfRepository, edits);
      try {
        return await findingsOfTierA(workspace.root);
      } finally {
        workspace.remove();
      }
    },
    close: async () => {},
  };
}

/** The tree is applied once, and a plan then says what would become of it with a fault. */
async function applied(binary: string, tree: Planted['tree']): Promise<Sound> {
  const { root, remove } = copyOf(treeOfRepository);
  const provider = await startProvider({ existing: trees[tree].existing ?? [] });
  const deployment = deploymentOf(binary, root, trees[tree], provider);
  const broken = (shown: Shown) =>
    rules.flatMap(({ findings }) => findings(worldOf(shown, provider.cloud.outside())));
  const refusedAtFirst = [...(await deployment.init()), ...(await deployment.apply())];
  return {
    findings: [
      ...refusedAtFirst,
      ...broken(await deployment.state()),
      ...(await deployment.changes()),
    ],
    async look({ edits, says }) {
      const takeBack = plant(root, edits);
      try {
        const { refused, shown } = await deployment.foreseen();
        const found = refused.length > 0 ? refused : broken(shown);
        if (found.some((finding) => says.test(finding))) return found;
        // What waits for what, and what is another value each time, shows only after an apply.
        return [
          ...found,
          ...(await deployment.apply()),
          ...broken(await deployment.state()),
          ...(await deployment.changes()),
        ];
      } finally {
        takeBack();
      }
    },
    async close() {
      await provider.close();
      remove();
    },
  };
}

/** Looks for planted faults. */
export function createPlanting(binary: string | undefined) {
  const sound = new Map<string, Promise<Sound>>();
  const begin = (tier: Planted['tier'], tree: Planted['tree']): Promise<Sound> => {
    if (tier === 'A') return parsed();
    if (binary === undefined) throw new Error('tier B needs Terraform');
    return applied(binary, tree);
  };
  const without = (tier: Planted['tier'], tree: Planted['tree']): Promise<Sound> => {
    const key = tier === 'A' ? tier : tree;
    const beginning = sound.get(key) ?? begin(tier, tree);
    sound.set(key, beginning);
    return beginning;
  };
  return {
    /**
     * Nothing where the fault is found by the finding that it says; else why that does not hold.
     * @throws Error where an edit does not apply
     */
    async missed({ tree, tier, edits, says }: Planted): Promise<string | undefined> {
      const { findings, look } = await without(tier, tree);
      const found = await look({ edits, says });
      if (!found.some((finding) => says.test(finding)))
        return `no finding says ${says}; there are: ${found.join(' | ').slice(0, 1_000) || 'none'}`;
      return findings.some((finding) => says.test(finding))
        ? `a finding says ${says} without the fault`
        : undefined;
    },
    async close(): Promise<void> {
      for (const { close } of await Promise.all(sound.values())) await close();
    },
  };
}
