const asking =
  /\bpubsub-toolkit (restored|redrive|streams (skip|reset|replay)|subscriptions (replay|skip-lost))(?= |$)/gm;

/** Answers the questions of printed commands in advance, for a test that has no terminal. */
export const confirmed = (script: string): string => script.replace(asking, '$& --yes');
