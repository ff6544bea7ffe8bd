import type { Directive } from '../../shared/fifo/directives/decide.ts';

/** `warnings` name the workers that cannot follow the command, and the fix. */
export type SubscriptionChange = {
  readonly subscription: string;
  /** False for a repeated pause or resume, and for a dry run. */
  readonly isChanged: boolean;
  readonly warnings: readonly string[];
};

export type DryRun = { readonly dryRun?: boolean | undefined };

/** The steps that the commands for a whole subscription share. */
export type SubscriptionSteps = {
  find(
    given: string,
    mayBeGone?: boolean,
  ): Promise<{
    readonly name: string;
    readonly consumers: readonly string[];
    readonly warnings: string[];
    pubsubName(): Promise<string>;
  }>;
  storeNowMs(): Promise<number>;
  checkPast(what: string, atMs: number, nowMs: number): void;
  change(name: string, next: (directive: Directive) => Directive): Promise<boolean>;
  wake(name: string, consumers: readonly string[]): Promise<boolean>;
  sweepWaiting(consumers: readonly string[], nowMs: number, aheadMs: number): Promise<number>;
};
