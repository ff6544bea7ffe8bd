import type { Exception } from './decide-exceptions.ts';

/** The assertions and paths of the last release that no longer hold. CONTRIBUTING.md has the rules. */
export const exceptions: readonly Exception[] = [
  {
    file: 'test/deployables/unit/http-sink.test.ts',
    text: 'expect([...chunks]).toHaveLength(1)',
    replacement: 'expect(chunks).toBeUndefined()',
    kind: 'internals',
    reason: 'The request body is one buffer, without a list of chunks. A sink gets the same bytes.',
    test: { title: 'is sent up to 2 MB of data as one chunk' },
  },
];
