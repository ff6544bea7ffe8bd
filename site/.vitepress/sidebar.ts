/**
 * The pages of each sidebar section, by their paths in the repository. Each page is listed under
 * its first heading.
 */
export const sections: Readonly<Record<string, readonly string[]>> = {
  Introduction: ['README', 'docs/why', 'docs/concepts', 'docs/guarantees'],
  Messaging: [
    'docs/publishing',
    'docs/subscribing',
    'docs/once',
    'docs/in-order',
    'docs/delay',
    'docs/retries',
    'docs/handlers',
    'docs/batches',
    'docs/types',
  ],
  Integrations: [
    'docs/postgres',
    'docs/serverless',
    'docs/reference/frameworks',
    'docs/existing-topics',
    'docs/other-languages',
    'docs/tracing',
    'docs/low-level',
  ],
  Development: ['docs/testing', 'docs/emulator'],
  Production: [
    'docs/production',
    'docs/deploy',
    'docs/operate',
    'docs/dead-letters',
    'docs/console',
    'docs/backups',
    'docs/cost',
    'docs/upgrading',
  ],
  Reference: [
    ...['api', 'options', 'settings', 'cli', 'errors', 'metrics', 'low-level-api'].map(
      (name) => `docs/reference/${name}`,
    ),
    'terraform/README',
    'terraform/modules/library/README',
    'bench/README',
    'CHANGELOG',
  ],
  Internals: [
    ...[
      'delivery',
      'protocol',
      'postgres',
      'postgres-schema',
      'deployables',
      'emulator',
      'tools',
      'cost-model',
      'verification',
      'facts',
    ].map((name) => `docs/internals/${name}`),
    'DECISIONS',
    'CONTRIBUTING',
    'SECURITY',
  ],
};
