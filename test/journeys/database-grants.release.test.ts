import { expect, test } from 'vitest';
import { emptyDatabase } from './support/empty-database.ts';
import { emptyProject, suggestedCommands } from './support/empty-project.ts';
import { installedFolder } from './support/folders.ts';
import { section } from './support/page.ts';
import { openTerminal } from './support/terminal.ts';

test("with the documented grants, an unprivileged user runs the Postgres guide's publisher and consumer", {
  timeout: 600_000,
}, async () => {
  const database = await emptyDatabase();
  const { run, attempt, start, save } = await openTerminal(
    installedFolder(),
    await emptyProject(),
    database,
  );
  const guide = (heading: string) => section('docs/postgres.md', heading);
  await save('publisher.mjs', guide('Publish in your transaction').block('js'));
  await save('consumer.mjs', guide('Handle in a transaction').block('js'));

  const cloudSql = section('terraform/README.md', 'Postgres');
  await run(cloudSql.block('sh', 'migrate'));
  await database.runSql('postgres', cloudSql.block('sql'));
  await run(`export DATABASE_URL=${database.urlOf('postgres')}`);
  await run(guide('Postgres').command('CREATE TABLE'));

  await run(`export DATABASE_URL=${database.urlOf('app')}`);
  await expect(run('node publisher.mjs')).rejects.toThrow(
    /permission denied for schema|GRANT USAGE/,
  );
  await run(`export DATABASE_URL=${database.urlOf('toolkit')}`);
  await expect(run('node publisher.mjs')).rejects.toThrow('permission denied for table orders');
  // Inserts the password, as `psql -v` does when a user follows the guide.
  const grants = guide('Grant access').block('sql').replace(":'password'", "'PASSWORD'");
  await database.runSql('postgres', grants);
  await run(`export DATABASE_URL=${database.urlOf('shop')}`);

  // Each program fails at first, because its topic or subscription is missing. Runs the `gcloud`
  // commands that its error suggests.
  for (const program of ['publisher.mjs', 'consumer.mjs'])
    await run(suggestedCommands((await attempt(`node ${program}`)).output));

  const consumer = start('node consumer.mjs');
  await expect.poll(consumer.output).toContain('ready');
  await run('node publisher.mjs');
  await expect
    .poll(() => database.runSql('shop', 'SELECT event FROM ledger'), { interval: 200 })
    .toEqual([{ event: 'order-17/placed' }]);
  expect(consumer.output()).not.toContain('denied');
});
