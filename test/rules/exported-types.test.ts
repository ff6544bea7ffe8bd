import { expect, test } from 'vitest';
import { entries } from '../../tools/scripts/api-entries.ts';
import { nestedMembersOf } from '../../tools/scripts/api-members.ts';
import { isType } from '../../tools/scripts/api-sources.ts';
import { nonEmpty } from './source.ts';

/**
 * Matches the exported types that the toolkit also uses internally, and that therefore tend to gain
 * members which users never need.
 */
const isSharedWithRuntime = /(Parts|Context)$|^Sequencer$/;

test('exported types that the runtime also uses gain no member by accident', async () => {
  const types = entries
    .flatMap(({ exported }) => exported)
    .filter((one) => isType(one) && isSharedWithRuntime.test(one.name));
  const lines = nonEmpty(types).map(({ file, name, node }) => {
    const members = new Set(nonEmpty(nestedMembersOf(file, node)).map((member) => member.name));
    return `${name}: ${[...members].sort().join(' ')}\n`;
  });
  const advice =
    'Users may rely on any exported member. Put internal wiring in an unexported type, and list only members meant for users';
  await expect([...new Set(lines)].sort().join(''), advice).toMatchFileSnapshot(
    'exported-types.txt',
  );
});
