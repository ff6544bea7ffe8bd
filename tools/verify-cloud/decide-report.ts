import { seconds } from './decide-messages.ts';

export type StepResult = {
  readonly name: string;
  readonly status: 'passed' | 'failed' | 'interrupted' | 'not run';
  readonly ms: number;
  readonly notes: readonly string[];
  readonly error?: string;
};

export type Report = {
  /** Versions, and the circumstances of the run. */
  readonly facts: Readonly<Record<string, string>>;
  readonly steps: readonly StepResult[];
};

/** Texts that must not appear in a report, by their placeholders. */
export type Secrets = Readonly<Record<string, string>>;

export type Outcome = 'passed' | 'failed' | 'interrupted';

export const exitCodes = { passed: 0, failed: 1, refused: 2, interrupted: 130 } as const;

export function outcomeOf(steps: readonly StepResult[]): Outcome {
  if (steps.some(({ status }) => status === 'failed')) return 'failed';
  return steps.every(({ status }) => status === 'passed') ? 'passed' : 'interrupted';
}

const patterns: readonly (readonly [RegExp, string])[] = [
  [/\bya29\.[\w.-]+|\beyJ[\w-]+\.[\w.-]+|\b1\/\/[\w-]{20,}|(?<=Bearer )\S+/g, 'TOKEN'],
  [/[\w.+-]+(@|%40)[\w-]+(\.[\w-]+)+/g, 'EMAIL'],
  // The hash in a Cloud Run URL identifies the project.
  [/-[a-z0-9]{10}(?=-[a-z]{2}\.a\.run\.app)/g, '-HASH'],
  [/(?<=\b(projects|organizations|folders)[/ ])\d{6,}/gi, 'NUMBER'],
  [/\b[0-9A-F]{6}(-[0-9A-F]{6}){2}\b/g, 'BILLING_ACCOUNT'],
  // Firestore's links and operation names contain the project's id in base64.
  [/(?<![\w+-])(?=[\w+-]*[A-Z])(?=[\w+-]*[a-z])(?=[\w+-]*\d)[\w+-]{40,}/g, 'ENCODED'],
];

export function redact(text: string, secrets: Secrets): string {
  const withoutPatterns = patterns.reduce(
    (rest, [pattern, name]) => rest.replaceAll(pattern, name),
    text,
  );
  return (
    Object.entries(secrets)
      // A home folder can be `/`.
      .filter(([, secret]) => secret.length > 1)
      .toSorted(([, a], [, b]) => b.length - a.length)
      .reduce((rest, [name, secret]) => rest.replaceAll(secret, name), withoutPatterns)
  );
}

/** Keeps a report within the size of a GitHub issue. */
const maxTextLength = 5_000;

export function renderReport({ facts, steps }: Report, secrets: Secrets): string {
  const shorten = (text: string) => {
    // A text is cut after redaction, because a part of a secret would not be recognized.
    const safe = redact(text, secrets).trim();
    const rest = safe.length - maxTextLength;
    return rest > 0 ? `${safe.slice(0, maxTextLength)}\n… ${rest} more characters` : safe;
  };
  // Each text has its own limit, so that a long error does not hide the next attempt.
  const block = (texts: readonly string[]) => ['````text', ...texts.map(shorten), '````', ''];
  return [
    `# verify:cloud ${outcomeOf(steps)}`,
    '',
    ...Object.entries(facts).map(([name, value]) => `- ${name}: ${redact(value, secrets)}`),
    '',
    '| Step | Result | Duration |',
    '|---|---|---|',
    ...steps.map(
      ({ name, status, ms }) =>
        `| ${name} | ${status} | ${status === 'not run' ? '' : seconds(ms)} |`,
    ),
    '',
    ...steps
      .filter(({ notes, error }) => error !== undefined || notes.length > 0)
      .flatMap(({ name, notes, error }) => [
        `## ${name}`,
        '',
        ...(notes.length > 0 ? block(notes) : []),
        ...(error === undefined ? [] : ['Error:', '', ...block([error])]),
      ]),
  ].join('\n');
}
