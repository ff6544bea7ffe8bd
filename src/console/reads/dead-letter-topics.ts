import type { Emulator } from '../../emulator/server.ts';
import type { TopicCheck } from '../../operator/dead-letters/topics.ts';
import type { Operator } from '../../operator/operator.ts';
import type { System } from '../../shared/core/ports.ts';
import type { Registry } from '../../shared/registry/registry.ts';

type Checking = {
  readonly operator: Operator;
  readonly emulator: Emulator | undefined;
  readonly system: System;
  readonly place: { readonly kind: 'emulator' | 'project' };
};

/**
 * How long a topic check is cached. On Google Cloud a check takes a second, and briefly holds the
 * dead letters that it pulls.
 */
const cacheMs = 30_000;
const checks = new WeakMap<
  object,
  { readonly untilMs: number; readonly answer: Promise<readonly TopicCheck[]> }
>();

/**
 * Checks whether dead-letter topics hold messages that are not yet imported. All viewers share the
 * result. Never rejects.
 */
export function readTopicChecks(
  { operator, emulator, system, place }: Checking,
  registry?: Registry,
): Promise<readonly TopicCheck[]> {
  if (emulator)
    return operator.deadLetterTopics.check(
      (name) => emulator.pubsub.messages(name).map(({ message }) => message.attributes),
      registry,
    );
  const [known, nowMs] = [checks.get(operator), system.clock.monotonicMs()];
  if (known && known.untilMs > nowMs) return known.answer;
  const answer = operator.deadLetterTopics.check(undefined, registry);
  if (place.kind === 'project') checks.set(operator, { untilMs: nowMs + cacheMs, answer });
  return answer;
}

/** Clears the cached topic checks. Called after an import. */
export const forgetTopicChecks = ({ operator }: Pick<Checking, 'operator'>): void =>
  void checks.delete(operator);
