import { expect, test } from 'vitest';
import type { Exception, Target } from '../../support/clients/targets.ts';
import {
  type Answer,
  methodNamed,
  type WireClient,
  type WireMethod,
} from '../../support/clients/wire-client.ts';

/** A raw request, or several requests that are sent on one stream. */
export type Asked = {
  readonly method: string;
  readonly request: object | readonly object[];
  readonly deadlineMs?: number;
};

export type Refused = Asked & {
  readonly what: string;
  /** The expected status code. The default is INVALID_ARGUMENT. */
  readonly code?: string;
  /** Texts that the error message must contain, such as the field, its value and the limit. */
  readonly says: readonly string[];
  readonly google?: Exception;
};

export type Taken = Asked & { readonly what: string; readonly google?: Exception };

export function asking(
  client: WireClient,
  methods: readonly WireMethod[],
): (asked: Asked) => Promise<Answer> {
  return ({ method, request, deadlineMs }) =>
    client.ask(
      methodNamed(methods, method),
      Array.isArray(request) ? request : [request],
      deadlineMs,
    );
}

/** Creates the resources that the test cases need, and expects each request to succeed. */
export async function prepare(
  ask: (asked: Asked) => Promise<Answer>,
  steps: readonly Asked[],
): Promise<void> {
  for (const step of steps) expect(await ask(step), step.method).toMatchObject({ code: 'OK' });
}

/** Registers one test for each request that the service must reject. */
export function refuses(
  target: Target,
  ask: (asked: Asked) => Promise<Answer>,
  rows: readonly Refused[],
): void {
  for (const { what, code = 'INVALID_ARGUMENT', says, google, ...asked } of rows) {
    if (target.name === 'google' && google) continue;
    test(`refuses ${what}`, { meta: { target: target.name } }, async () => {
      const answer = await ask(asked);
      expect(answer).toMatchObject({ code });
      if (target.name === 'google') return;
      for (const word of says) expect(answer.details).toContain(word);
    });
  }
}

/** Registers one test for each request that is just within a limit, and must be accepted. */
export function takes(
  target: Target,
  ask: (asked: Asked) => Promise<Answer>,
  rows: readonly Taken[],
): void {
  for (const { what, google, ...asked } of rows) {
    if (target.name === 'google' && google) continue;
    test(`takes ${what}`, { meta: { target: target.name } }, async () => {
      expect(await ask(asked)).toMatchObject({ code: 'OK', details: expect.any(String) });
    });
  }
}
