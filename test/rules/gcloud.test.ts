import { expect, test } from 'vitest';
import { nonEmpty, ourFiles, textOf } from './source.ts';

test('only core/gcloud.ts builds gcloud commands', () => {
  const command =
    /(?<!\* )gcloud (auth|firestore|iam|logging|projects|pubsub|run|scheduler|services|tasks|\$\{)/;
  expect(ourFiles('src').filter((path) => command.test(textOf(path)))).toEqual([
    'src/shared/core/gcloud.ts',
  ]);
});

test('every Cloud Tasks command in the manual and in alerts has a location', () => {
  const commands = ourFiles()
    .filter((path) => /^(docs|terraform)\/.*\.(md|tf)$/.test(path))
    .flatMap((path) => textOf(path).match(/gcloud tasks [^`\n]*/g) ?? []);
  expect(nonEmpty(commands).filter((one) => !/--location=|\.queue_flags/.test(one))).toEqual([]);
});
