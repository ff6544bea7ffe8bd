import * as fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { searchSize, seed } from '../runner/seed.ts';
import { arbitraryRequest, type Plausible } from './arbitrary-requests.ts';
import { type Exception, statement, type Target } from './targets.ts';
import { type Answer, type WireClient, type WireMethod, wireClient } from './wire-client.ts';

export type FuzzedService = {
  readonly name: string;
  readonly client: WireClient;
  readonly methods: readonly WireMethod[];
  readonly plausible: Plausible;
  /** Recreates the resources that earlier requests may have deleted. */
  prepare(): Promise<void>;
  /** A call that succeeds if the server is healthy. */
  live(): Promise<Answer>;
  /** The methods that may block until the client's deadline. */
  readonly waiting?: readonly string[];
  /** Additional status codes that this service may return. */
  readonly alsoAllowed?: readonly string[];
};

/** The status codes allowed for a bad request. Clients retry none of them. */
const permanent = [
  'OK',
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'FAILED_PRECONDITION',
  'OUT_OF_RANGE',
  'UNIMPLEMENTED',
];
const waitMs = 100;

/**
 * The number of runs and the seed for fast-check. The search tier makes ten times as many runs.
 * `FUZZ_RUNS` and `FUZZ_SEED` override the values. A failure prints its seed and path.
 */
export function fuzzing(runs: number): { readonly numRuns: number; readonly seed: number } {
  const { FUZZ_RUNS, FUZZ_SEED } = process.env;
  return {
    numRuns: Number(FUZZ_RUNS ?? searchSize({ usual: runs, search: 10 * runs })),
    seed: Number(FUZZ_SEED ?? seed),
  };
}

/** With `FUZZ_RUNS` of 1,000 or more, a test takes minutes. */
export const fuzzTimeoutMs = 600_000;

export function expectPermanent(
  { code, details }: Answer,
  alsoAllowed: readonly string[] = [],
): void {
  expect([...permanent, ...alsoAllowed], `answered with ${details}`).toContain(code);
  if (code !== 'OK') expect(details).not.toBe('');
  if (code === 'UNIMPLEMENTED')
    expect(details).toMatch(/^the embedded emulator does not support \w/);
}

/** Tests that no method of a service returns a retryable error for an empty request. */
export function takesEmptyRequests(
  target: Target,
  methods: readonly WireMethod[],
  google?: Exception,
): void {
  const run = async () => {
    const client = wireClient(target.address);
    try {
      for (const method of methods) {
        const answer = await client.ask(method, [{}]);
        expect(permanent, `${method.name} answers ${answer.code}: ${answer.details}`).toContain(
          answer.code,
        );
      }
    } finally {
      client.close();
    }
  };
  statement(target, 4, 'no method responds to an empty request with a retryable code', run, google);
}

/** Fuzzes every method of a service with well-typed requests and with random bytes. */
export function fuzzService({
  client,
  methods,
  plausible,
  live,
  waiting = [],
  alsoAllowed = [],
  ...service
}: FuzzedService): void {
  const sendAndCheck = async (method: WireMethod, bodies: readonly Uint8Array[]) => {
    const waits = waiting.includes(method.name);
    const answer = await client.send(method, bodies, waits ? waitMs : undefined);
    // Additional status codes that this method may return: a blocking method may time out, and IAM
    // answers ABORTED to a policy with a stale etag.
    const ofMethod = [
      ...(waits ? ['DEADLINE_EXCEEDED'] : []),
      ...(method.name === 'SetIamPolicy' ? ['ABORTED'] : []),
    ];
    expectPermanent(answer, [...alsoAllowed, ...ofMethod]);
    expect(await live()).toMatchObject({ code: 'OK' });
    return answer.code;
  };

  describe(`${service.name}, generated requests`, () => {
    beforeEach(service.prepare);
    for (const method of methods) {
      const requests = fc.array(arbitraryRequest(method.requestType, plausible), {
        minLength: 1,
        maxLength: method.takesStream ? 4 : 1,
      });
      test(`${method.name} answers a permanent code to any request`, {
        timeout: fuzzTimeoutMs,
      }, async () => {
        const property = fc.property(requests, async (asked) => {
          await sendAndCheck(
            method,
            asked.map((request) =>
              method.requestType.encode(method.requestType.fromObject(request)).finish(),
            ),
          );
        });
        await fc.assert(property, fuzzing(30));
      });
    }

    test('a body that is no request answers a permanent code, whatever the method', {
      timeout: fuzzTimeoutMs,
    }, async () => {
      const property = fc.property(
        fc.constantFrom(...methods.map(({ name }) => name)),
        randomBytes,
        async (name, body) => {
          for (const method of methods)
            if (method.name === name) await sendAndCheck(method, [body]);
        },
      );
      await fc.assert(property, fuzzing(200));
    });
  });
}

const randomBytes = fc.oneof(
  fc.uint8Array({ maxLength: 60 }),
  // A field tag followed by a length that exceeds the remaining bytes.
  fc
    .tuple(fc.integer({ min: 1, max: 30 }), fc.uint8Array({ maxLength: 20 }))
    .map(([tag, rest]) => Uint8Array.of(tag * 8 + 2, 127, ...rest)),
);
