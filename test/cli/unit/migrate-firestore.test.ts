import { expect, test } from 'vitest';
import type { IndexFile } from '../../../src/cli/command-line/index-file.ts';
import { applyIndexFile } from '../../../src/cli/migrate/apply.ts';
import { decideSteps, type Existing } from '../../../src/cli/migrate/decide.ts';
import type { Operation } from '../../../src/shared/backends/google/firestore-admin.ts';

const [queryScope, order] = ['COLLECTION', 'ASCENDING'];
const by = (...paths: string[]) => paths.map((fieldPath) => ({ fieldPath, order }));
const file: IndexFile = {
  indexes: [{ collectionGroup: 'c', queryScope, fields: by('a', 'b') }],
  fieldOverrides: [
    { collectionGroup: 'c', fieldPath: 'dueAt', indexes: [{ queryScope, order }] },
    { collectionGroup: 'c', fieldPath: '*', indexes: [] },
    { collectionGroup: 'c', fieldPath: 'expireAt', ttl: true, indexes: [] },
  ],
};
const composite = (state: string) => ({
  collection: 'c',
  id: '1',
  queryScope,
  fields: by('a', 'b', '__name__'),
  state,
});
const single = (state: string, scope = queryScope) => ({
  collection: 'c',
  id: 'dueAt',
  indexConfig: { indexes: [{ queryScope: scope, fields: by('dueAt'), state }] },
});
const stepOf = (what: string, existing: Partial<Existing>) =>
  decideSteps(file, { indexes: [], fields: [], ...existing }).find((step) =>
    step.what.includes(what),
  );

test.each([
  ['CREATING', 'READY', 'waiting'],
  ['READY', 'CREATING', 'waiting'],
  ['READY', 'NEEDS_REPAIR', 'waiting'],
  ['READY', 'READY', 'missing'],
])(
  'with a %s composite index and a %s field index, the exemption is %s',
  (first, second, state) => {
    expect(
      stepOf('exemption', { indexes: [composite(first)], fields: [single(second)] })?.state,
    ).toBe(state);
  },
);

test.each([
  { collection: 'other' },
  { queryScope: 'COLLECTION_GROUP' },
  { fields: [...by('a', 'b'), { fieldPath: '__name__', order: 'DESCENDING' }] },
])("a user's failed index with %j is not deleted", (difference) => {
  expect(
    stepOf('by a, b', { indexes: [{ ...composite('NEEDS_REPAIR'), ...difference }] }),
  ).toMatchObject({ change: { kind: 'create' } });
});

test("the update of a field keeps the user's index on that field", () => {
  expect(stepOf('dueAt', { fields: [single('READY', 'COLLECTION_GROUP')] })).toHaveProperty(
    'change.config.indexConfig.indexes',
    [
      { queryScope, fields: by('dueAt') },
      { queryScope: 'COLLECTION_GROUP', fields: by('dueAt') },
    ],
  );
});

test('a TTL policy that needs repair is applied again', () => {
  const field = {
    collection: 'c',
    id: 'expireAt',
    indexConfig: {},
    ttlConfig: { state: 'NEEDS_REPAIR' },
  };
  expect(stepOf('TTL', { fields: [field] })).toHaveProperty('change.config', { ttlConfig: {} });
});

type Script = {
  /** The state of the index in each successive response to a request that lists the indexes. */
  readonly lists: readonly string[];
  /** The successive responses to write requests. A number stands for an error with that status. */
  readonly writes?: readonly (Operation | number)[];
  readonly polls?: readonly (Operation | number)[];
};

/**
 * Creates the composite index through a scripted API, on a simulated clock. When a list of
 * responses runs out, its last response repeats.
 */
async function apply({ lists, writes = [{ name: 'op' }], polls = [{ done: true }] }: Script) {
  const calls: string[] = [];
  const answering = <T>(name: string, answers: readonly (T | number)[]) => {
    let count = 0;
    return async () => {
      calls.push(name);
      const answer = answers[count++] ?? answers.at(-1);
      if (typeof answer === 'number')
        throw Object.assign(new Error(`status ${answer}`), { code: answer });
      return answer as T;
    };
  };
  let nowMs = 0;
  const clock = {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs,
    after(delayMs: number, work: () => void) {
      nowMs += delayMs;
      const immediate = setImmediate(work);
      return () => clearImmediate(immediate);
    },
  };
  const admin = {
    indexes: answering(
      'list',
      lists.map((state) => (state === 'absent' ? [] : [composite(state)])),
    ),
    fields: async () => [],
    createIndex: answering<Operation>('create', writes),
    deleteIndex: answering('delete', [{}]),
    updateField: answering('update', [{}]),
    operation: answering<Operation>('poll', polls),
  };
  await applyIndexFile(
    { ...file, fieldOverrides: [] },
    { admin, groups: ['-'], system: { clock, random: () => 1 }, report() {} },
  );
  return calls.join(' ');
}

test.each<[string, Script, string]>([
  ['waits for the build of an earlier run', { lists: ['CREATING', 'READY'] }, 'list list'],
  [
    'waits for its operation',
    { lists: ['absent', 'READY'], polls: [{ name: 'op' }, { done: true }] },
    'list create poll list poll list',
  ],
  [
    'uses the list if it may not read operations',
    { lists: ['absent', 'CREATING', 'READY'], polls: [7] },
    'list create poll list list',
  ],
  [
    'retries after a quota error and contention',
    { lists: ['absent', 'READY'], writes: [8, 10, {}] },
    'list create create create list',
  ],
  [
    'waits after ALREADY_EXISTS until the index is listed',
    { lists: ['absent', 'absent', 'READY'], writes: [6] },
    'list create list list',
  ],
  [
    'recreates an index that needs repair',
    { lists: ['NEEDS_REPAIR', 'absent', 'READY'] },
    'list delete list create poll list',
  ],
])('migrate %s', async (_, script, calls) => expect(await apply(script)).toBe(calls));

test.each<[string, Script, string]>([
  [
    'an operation fails',
    { lists: ['absent'], polls: [{ done: true, error: { code: 3, message: 'too large' } }] },
    'index of c by a, b: too large',
  ],
  [
    'a repair fails',
    { lists: ['NEEDS_REPAIR', 'absent', 'NEEDS_REPAIR'], polls: [7] },
    'still needs repair',
  ],
  ['an accepted index never appears', { lists: ['absent'] }, 'still missing'],
  ['a quota stays exhausted', { lists: ['absent'], writes: [8] }, 'status 8'],
])('migrate fails if %s', (_, script, text) => expect(apply(script)).rejects.toThrow(text));
