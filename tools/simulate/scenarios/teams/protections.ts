import { force, remove, rewrite, setValue } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** The protections that only the `teams` scenario depends on. */
export const teamsProtections: readonly Protection[] = [
  {
    name: 'the calls of a transaction run one at a time',
    bug: rewrite('$_.then($call)', '$call()'),
  },
  { name: 'a key keeps its sequence number', bug: remove },
  { name: 'close flushes what its process wrote', bug: setValue('Promise.resolve()') },
  { name: 'flush publishes what its process committed', bug: setValue('false') },
  { name: 'flush creates the tasks of its process', bug: setValue('false') },
  { name: 'a message that an operator skips is stored', bug: remove },
  { name: 'publish copies its messages before it returns', bug: setValue('await 0, $0') },
  { name: 'a failed publish in a handler is a failure of the handler', bug: force(false) },
  { name: 'send numbers the messages of a stream', bug: setValue('{ ...$0, stream: undefined }') },
  { name: 'send delays its message', bug: force(false) },
  { name: "the toolkit's own attributes are not forwarded", bug: force(true) },
  { name: 'a dead letter is stored even without a topic', bug: setValue('false') },
  { name: 'reusing a key of a stream with different data is rejected', bug: force(true) },
  { name: 'a sweep runs only what its own subscription parked', bug: force(true) },
  { name: 'a new subscription joins existing streams', bug: setValue('false') },
  { name: 'a message that the filter excludes is skipped', bug: remove },
  {
    name: 'the entry of a delayed message keeps its attributes',
    bug: rewrite('{ ...$entry, message: null, attributes: $_ }', '{ ...$entry, message: null }'),
  },
  {
    name: 'a delayed message keeps its place in a list',
    bug: rewrite('$_ === $isDelayed ? $_ : $_', '$isDelayed ? 1 : 0'),
  },
  {
    name: 'a delayed message that is published again keeps its sequence number',
    bug: setValue('{ ...$0, kept: undefined }'),
  },
  { name: 'a relay that is denied a topic leaves the entry to others', bug: force(false) },
  {
    name: 'a subscription does not start after close',
    bug: force(false),
    also: { name: 'close ends subscriptions that started meanwhile', bug: remove },
  },
  {
    name: 'a dead letter is retried only by its own consumer',
    bug: rewrite('JSON.stringify($_)', "''"),
  },
  { name: 'a dead letter whose retry fails is stored again', bug: force(false) },
  {
    name: 'a retried dead letter gets a new attempt',
    bug: rewrite('(await $_) ?? $handling', '$handling'),
  },
  {
    name: 'a discarded dead letter does not run',
    bug: rewrite('$change($parts, $seen, $_)', '$change($parts, $seen, retryRequested)'),
  },
  { name: 'skip is not offered for a late message', bug: rewrite('$_ >= $_', 'true') },
  { name: 'a diagnosis detects a run that holds its stream', bug: force(false) },
];
