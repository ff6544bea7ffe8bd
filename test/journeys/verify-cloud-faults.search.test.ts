import { test } from 'vitest';
import { expectFailure, timeout } from './support/verify-cloud.ts';

// Only the script's route check fails. Its check of delayed messages still passes, because the
// delay function creates one task for both duplicates.
test('a route that ignores ptk-key fails the route step', { timeout }, async () => {
  const edit = {
    file: 'terraform/routes.tf',
    from: 'SINK            = route.url',
    to: 'SINK = route.url\nDEDUP_KEY = "message-id"',
  };
  await expectFailure({ edits: [edit] }, ['route'], /route-duplicate arrived 2 times/);
});

test('a handler that may not publish fails the first delivery', { timeout }, async () => {
  const edit = {
    file: 'terraform/grants.tf',
    from: 'release = concat(local.delay_topics, ',
    to: 'release = concat(',
  };
  await expectFailure(
    { edits: [edit], waitSeconds: 40 },
    ['first delivery'],
    /the sink has not logged first-release/,
  );
});
