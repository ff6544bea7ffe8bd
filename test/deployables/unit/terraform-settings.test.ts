import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { settings } from '../../../src/runtime/config/settings.ts';
import { dedupOptions } from '../../../src/shared/dedup/options.ts';
import { delayOptions } from '../../../src/shared/delay/options.ts';
import { fifoOptions } from '../../../src/shared/fifo/options.ts';
import { outboxOptions } from '../../../src/shared/outbox/options.ts';
import {
  readConfigurations,
  resourcesOf,
  terraformFolder,
} from '../../../tools/scripts/terraform-hcl.ts';
import { allowedSettings } from '../../../tools/scripts/terraform-settings.ts';

/** The settings that Terraform never sets. It passes the name of a secret instead of this URL. */
const notDeployed = ['DATABASE_URL'];

const configurations = await readConfigurations();
const all = [...configurations.values()];
const only = (type: string) => resourcesOf(configurations, new RegExp(`^${type}$`));
const definitions = JSON.parse(readFileSync(`${terraformFolder}firestore.indexes.json`, 'utf8'));
const textOf = (file: string) => readFileSync(terraformFolder + file, 'utf8');

/**
 * Finds the upper-case names that are assigned a value: `NAME = …` or `"NAME" => …` in an
 * expression, or the key of an object.
 */
function namesGiven(value: unknown): string[] {
  if (typeof value === 'string')
    return [...value.matchAll(/\b([A-Z][A-Z0-9_]+)"?\s*(?:=>|=[^=>])/g)].flatMap(
      ([, name]) => name ?? [],
    );
  if (Array.isArray(value)) return value.flatMap(namesGiven);
  if (value === null || typeof value !== 'object') return [];
  return Object.entries(value).flatMap(([key, inner]) => [
    ...(/^[A-Z][A-Z0-9_]+$/.test(key) ? [key] : []),
    ...namesGiven(inner),
  ]);
}
const given = new Set(all.flatMap(({ locals, module }) => namesGiven([locals, module])));
const settable = new Set(Object.values(allowedSettings()).flatMap(Object.keys));

describe('Terraform', () => {
  test('has every module that it calls, and calls every module that it has', () => {
    const called = all.flatMap(({ module = {} }) =>
      Object.values(module).map(([body]) => String(body?.source).replace(/^.*\//, '')),
    );
    const there = [...configurations.keys()].flatMap(
      (file) => /^modules\/(\w+)\//.exec(file)?.[1] ?? [],
    );
    // No Terraform file calls the module `library`, because users call it themselves.
    expect([...new Set([...called, 'library'])].sort()).toEqual([...new Set(there)].sort());
    expect([...new Set(there)].sort()).toEqual(
      [
        'cache',
        'delay',
        'firestore',
        'functions',
        'library',
        'observability',
        'postgres',
        'services',
        'sources',
        'subscription',
        'topic',
      ].sort(),
    );
  });

  test('configures push only in the subscription module, with ordering off by default', () => {
    const pushing = only('google_pubsub_subscription').filter(
      ({ body }) => 'push_config' in ((body.dynamic ?? {}) as object),
    );
    expect(pushing.map(({ folder }) => folder)).toEqual(['modules/subscription']);
    expect(
      configurations.get('modules/subscription/variables.tf')?.variable?.ordering?.[0],
    ).toMatchObject({ default: false });
    expect(configurations.get('deployables.tf')?.module?.subscription?.[0]?.ordering).toContain(
      'local.deployed[each.key].ordering',
    );
    expect(
      only('google_cloudfunctions2_function').filter(({ body }) => 'event_trigger' in body),
    ).toEqual([]);
  });

  test('has a TTL policy on expireAt for exactly the expiring collections', () => {
    const ttl = definitions.fieldOverrides.filter((override: { ttl?: boolean }) => override.ttl);
    expect(
      ttl.map(({ collectionGroup, fieldPath }: Record<string, string>) => [
        collectionGroup,
        fieldPath,
      ]),
    ).toEqual([
      ['ptk-outbox', 'expireAt'],
      ['ptk-relays', 'expireAt'],
      ['ptk-services', 'expireAt'],
      ['ptk-lateness', 'expireAt'],
      ['ptk-dedup', 'expireAt'],
      ['ptk-duplicates', 'expireAt'],
      ['ptk-delays', 'expireAt'],
      ['ptk-dead-letters', 'expireAt'],
      ['ptk-payloads', 'expireAt'],
    ]);
    expect(only('google_firestore_field').map(({ body }) => body.for_each)).toEqual([
      `\${local.overrides}`,
    ]);
    expect(only('google_firestore_index').map(({ body }) => body.for_each)).toEqual([
      `\${local.indexes}`,
    ]);
  });

  test('runs functions and App Engine on nodejs26', () => {
    expect(configurations.get('variables.tf')?.variable?.runtime?.[0]).toMatchObject({
      default: 'nodejs26',
    });
    const runtimes = ['deployables.tf', 'modules/functions/main.tf', 'modules/delay/main.tf'].map(
      (file) => /runtime += (.+)/.exec(textOf(file))?.[1],
    );
    expect(runtimes).toEqual(['var.runtime', 'var.runtime', 'var.app_engine.runtime']);
  });

  test('keeps one version of the App Engine service, so that new code is deployed in its place', () => {
    expect(
      only('google_app_engine_standard_app_version').map(({ body }) => body.version_id),
    ).toEqual(['live']);
  });
});

describe('environment variables', () => {
  const declared = new Set([
    ...Object.keys(settings),
    ...[dedupOptions, fifoOptions, outboxOptions, delayOptions].flatMap((table) =>
      Object.values(table).map(({ env }) => env),
    ),
  ]);

  test('that Terraform sets are all declared in the code', () => {
    expect([...given].filter((name) => !declared.has(name))).toEqual([]);
  });

  test('in the code are set by Terraform, settable by the user, or listed as not deployed', () => {
    expect([...declared].filter((name) => !given.has(name) && !settable.has(name)).sort()).toEqual(
      notDeployed.sort(),
    );
  });

  test.each(['dedup', 'fifo', 'route', 'delay', 'appengine', 'release'])(
    'that %s requires are set by Terraform',
    (program) => {
      const required = Object.entries(settings).filter(
        ([, setting]) =>
          'requiredBy' in setting && (setting.requiredBy as readonly string[]).includes(program),
      );
      expect(required.map(([name]) => name).filter((name) => !given.has(name))).toEqual([]);
    },
  );

  test('allow a dedup TTL of twice the longest retention plus a day', () => {
    const limit = /retention_seconds\] : seconds >= 600 && seconds <= (\d+)/.exec(
      textOf('variables.tf'),
    )?.[1];
    expect(limit).toBe('2678400');
    expect(dedupOptions.ttlSeconds.max).toBeGreaterThanOrEqual(2 * Number(limit) + 86_400);
  });

  test('allow a lease as long as the longest ack deadline, and match the code’s defaults', () => {
    expect(dedupOptions.leaseMs.max).toBeGreaterThanOrEqual(600_000);
    expect(textOf('environment.tf')).toContain(
      `max(${dedupOptions.leaseMs.default}, function.ack_deadline_seconds * 1000)`,
    );
    expect(textOf('rules.tf')).toContain(`FIFO_LEASE_MS), ${fifoOptions.leaseMs.default})`);
  });
});
