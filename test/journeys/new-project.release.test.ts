import { expect, test } from 'vitest';
import { emptyProject, suggestedCommands } from './support/empty-project.ts';
import { installedFolder } from './support/folders.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

test('in an empty project, the quickstart fails for lack of indexes, and runs after the commands that it suggests', async () => {
  const quickstart = section('README.md', 'Quickstart');
  const { run, attempt, save } = await openTerminal(
    installedFolder(),
    await emptyProject({ projectId: 'shop' }),
  );
  await save('quickstart.mjs', quickstart.block('js').replace('emulator: true', 'create: true'));
  const { code, output } = await attempt('node quickstart.mjs');
  expect([code, output]).toEqual([1, expect.stringContaining('an index of ptk-outbox is missing')]);

  await run(suggestedCommands(output));
  expect(await run('node quickstart.mjs')).toContain(quickstart.block('text'));
});
