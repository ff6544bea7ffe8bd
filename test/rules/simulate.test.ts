import { expect, test } from 'vitest';
import { exceptions } from '../../tools/simulate/checks/exceptions.ts';
import { markersIn, plant, readMarkedSources } from '../../tools/simulate/planting/plant.ts';
import { sitesOf } from '../../tools/simulate/planting/protection.ts';
import { protections } from '../../tools/simulate/planting/protections.ts';
import { scenarios } from '../../tools/simulate/scenarios.ts';
import recorded from '../../tools/simulate/seeds.json' with { type: 'json' };
import { postgresProtections } from '../crash/protections.ts';
import { nodesOf, nonEmpty, ourFiles, type SyntaxNode, textOf } from './source.ts';

const promises = Object.values(scenarios).flatMap(({ rows }) => rows.map((row) => ({ row })));

test('each guarantee that the simulator checks has a row in docs/internals/verification.md', () => {
  const rows = textOf('docs/internals/verification.md').matchAll(/^\| ([^|]+) \|/gm);
  const guaranteed = [...rows].map(([, cell = '']) => cell);
  expect(
    nonEmpty(promises)
      .filter(({ row }) => !guaranteed.some((cell) => cell.startsWith(row)))
      .map(({ row }) => row),
  ).toEqual([]);
});

test('a check uses each named exception', () => {
  const checks = ourFiles('tools/simulate').map(textOf).join();
  const used = [...checks.matchAll(/excused\(\s*'(\w+)'/g)].map(([, name]) => name);
  expect(new Set(used)).toEqual(new Set(Object.keys(exceptions)));
});

const sources = readMarkedSources();
const plantedBugs = [...protections, ...postgresProtections];
const namesOf = (items: readonly { name: string }[]) => items.map(({ name }) => name).toSorted();

test('the protection markers in src/ and the planted bugs correspond one to one', () => {
  const marked = namesOf(nonEmpty(markersIn(sources)));
  expect(marked).toEqual(namesOf([...new Set(plantedBugs.flatMap(sitesOf))]));
  expect(marked).toEqual([...new Set(marked)]);
});

test('each planted bug applies to its marked code, and the result parses', () => {
  for (const protection of nonEmpty(plantedBugs))
    expect.soft(() => plant(protection, sources)).not.toThrow();
});

test('each planted bug of the simulator has a recorded seed', () => {
  expect(Object.keys(recorded).toSorted()).toEqual(namesOf(protections));
});

/** Matches the names of the low-level factories from which `src/runtime/` assembles the toolkit. */
const layerFactory =
  /^(create(Dedup\w*|Inbox\w*|Fifo\w*|Sequencer|Outbox|Relay|Release|Delay\w*|Push|Consumer|Publishing|SendNext)|start(Relay|Pull)|redrive|deadLetterTopic|twoTierRecordStore|firestore(?!Store$)[A-Z]\w*)$/;

/**
 * The low-level factories that a source text imports by name, or calls as members of an imported
 * library. A member named `redrive` does not count, because the assembled toolkit has a method of
 * that name too.
 */
const factoriesIn = (text: string): readonly string[] =>
  nodesOf(text).flatMap((node) => {
    const isImport = node.type === 'ImportSpecifier';
    const named = (
      isImport ? node.imported : node.type === 'MemberExpression' ? node.property : undefined
    ) as SyntaxNode | undefined;
    const name = String(named?.name);
    return layerFactory.test(name) && (isImport || name !== 'redrive') ? [name] : [];
  });

test('the simulator assembles no layers', () => {
  const assembling = ourFiles('tools/simulate').filter(
    (file) => file.endsWith('.ts') && factoriesIn(textOf(file)).length > 0,
  );
  expect(assembling).toEqual([]);
  expect(factoriesIn("import { createFifo as fifo, redrive, firestoreStore } from 'x';")).toEqual([
    'createFifo',
    'redrive',
  ]);
});
