import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { scopeOf } from '../../../src/cli/doctor/decide-scope.ts';
import { parseTerraformOutput } from '../../../src/cli/doctor/terraform-output.ts';
import { runCli } from '../../../src/cli/program.ts';
import { configOfOptions } from '../../../src/connect/toolkit.ts';
import { openConnection } from '../../../src/console/connection.ts';
import { readEnvironment } from '../../../src/runtime/config/settings.ts';
import { lineLog } from '../../../src/runtime/context/log.ts';
import { pullOptions } from '../../../src/shared/backends/transports/pull.ts';
import { readOptions } from '../../../src/shared/core/options.ts';
import { dedupOptions } from '../../../src/shared/dedup/options.ts';
import { delayOptions } from '../../../src/shared/delay/options.ts';
import { fifoOptions } from '../../../src/shared/fifo/options.ts';
import { outboxOptions } from '../../../src/shared/outbox/options.ts';

describe('readEnvironment', () => {
  test.each([' 5000', '5000\n', '5000\r', '"5000"', "'5000'", ' "5000 " '])(
    'lets a numeric option read %j',
    (STORE_TIMEOUT_MS) => {
      const environment = readEnvironment({ STORE_TIMEOUT_MS });
      expect(readOptions(dedupOptions, {}, environment).storeTimeoutMs).toBe(5_000);
    },
  );

  test('knows the variable of every numeric option', () => {
    const tables = [dedupOptions, delayOptions, fifoOptions, outboxOptions, pullOptions];
    for (const { env } of tables.flatMap((table) => Object.values(table)))
      expect(readEnvironment({ [env]: '"1"' })).toEqual({ [env]: '1' });
  });

  test("changes neither other programs' variables, the consumer's name, nor a password in a URL", () => {
    const given = {
      PGPASSWORD: '"secret" ',
      PUBSUB_EMULATOR_HOST: 'localhost:8085 ',
      CONSUMER: '"billing"',
      DATABASE_URL: `postgres://shop:' se"cret'@localhost/shop`,
    };
    expect(readEnvironment(given)).toEqual(given);
  });
});

describe('white space and quotes around a variable are ignored', () => {
  const project = { GOOGLE_CLOUD_PROJECT: '"shop"\r' };

  test('by connect, also around the option projectId', () => {
    expect(configOfOptions({}, project).projectId).toBe('shop');
    expect(configOfOptions({ projectId: 'own\n' }, project).projectId).toBe('own');
  });

  test('by a command', async () => {
    const lines: string[] = [];
    await runCli(['emulator', 'env'], project, (line) => lines.push(line));
    expect(lines.join('\n')).toMatch(/^export GOOGLE_CLOUD_PROJECT=shop$/m);
  });

  test("by doctor in Terraform's output, whose keywords may have capitals", () => {
    const output = JSON.stringify({ ...project, STORE: ' Redis' });
    const { variables = {} } = parseTerraformOutput(Buffer.from(output));
    expect(variables.GOOGLE_CLOUD_PROJECT).toBe('shop');
    expect(scopeOf(variables).usesRedis).toBe(true);
  });

  const environment = { ...project, STORE: '"postgres"\r' };
  const lacksUrl = 'DATABASE_URL is not set; STORE=postgres needs it';

  test('by the console', async () => {
    await expect(openConnection({ environment, log: lineLog(() => {}) })).rejects.toThrow(lacksUrl);
  });

  test.each(['functions/index.ts', 'appengine/main.ts'])('by %s', (file) => {
    const env = {
      ...environment,
      FUNCTION_TARGET: 'delay',
      TASK_QUEUES: 'projects/shop/locations/l/queues/q',
      FINAL_TOPIC: 'final',
      METADATA_SERVER_DETECTION: 'none',
    };
    const { stderr } = spawnSync(process.execPath, [file], { env, encoding: 'utf8' });
    expect(stderr).toContain(lacksUrl);
  });
});
