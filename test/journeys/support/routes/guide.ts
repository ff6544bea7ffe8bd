import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { expect } from 'vitest';
import { untilAnswers } from '../../../../tools/scripts/servers/processes.ts';
import { machineVariables } from '../../../package/fresh-project.ts';
import { root, textOf } from '../../../rules/source.ts';
import { endNotRun } from '../../../support/runner/not-run.ts';
import { section } from '../page.ts';
import { emptyFolder, openTerminal, type TerminalPart } from '../terminal.ts';

/** Stands for `pip install google-cloud-pubsub`: the terminal's `python3` has Google's client. */
function pythonWithClient(): TerminalPart {
  const [folder, { PATH }] = [emptyFolder(), machineVariables()];
  const script = `#!/bin/sh\nPATH="$MACHINE_PATH" exec '${join(root, 'tools/scripts/python-with-pubsub')}' "$@"`;
  writeFileSync(join(folder, 'python3'), script, { mode: 0o755 });
  return {
    env: { PATH: [folder, PATH].join(delimiter), MACHINE_PATH: PATH, no_proxy: '127.0.0.1' },
  };
}

/**
 * A terminal in which the two programs of `docs/routes.md` are saved.
 * @param replacements the test's values for the ports and the project that the page prints
 */
export async function openGuide(
  sinkPort: number,
  replacements: Readonly<Record<string, string>>,
  ...parts: readonly TerminalPart[]
) {
  const markdown = Object.entries({ ...replacements, ':8000': `:${sinkPort}` }).reduce(
    (text, [printed, actual]) => text.replaceAll(printed, actual),
    textOf('docs/routes.md'),
  );
  const guide = (heading: string) => section('docs/routes.md', heading, markdown);
  const terminal = await openTerminal(...parts, pythonWithClient());
  const findClient =
    "from importlib.util import find_spec; assert find_spec('google.cloud.pubsub_v1')";
  if ((await terminal.attempt('python3 -c "$1"', findClient)).code !== 0)
    endNotRun("need Google's Pub/Sub client for Python (run .ci/install release)");
  await terminal.save('service.py', guide('Run a service locally').block('py'));
  await terminal.save('publish.py', guide('Publish').block('py'));

  async function startService() {
    const command = guide('Run a service locally').inline('python3');
    const service = terminal.start(`PORT=${sinkPort} ${command} 2>requests.log`);
    await untilAnswers(`http://127.0.0.1:${sinkPort}`);
    const lines = () => service.output().split('\n').slice(0, -1);
    /**
     * Separates the reminder's line from the others, because on a busy machine the reminder can be
     * due before the order's steps are done.
     */
    const byOrder = (all: readonly string[]) => Map.groupBy(all, (line) => line.includes('remind'));
    const printed = byOrder(guide('Publish').block('text').split('\n'));
    return {
      lines,
      expectPrintedOutput: () =>
        expect.poll(() => byOrder(lines()), { interval: 200 }).toEqual(printed),
      stop: () => service.stop('SIGKILL'),
    };
  }
  return { guide, terminal, startService };
}

export const delayFunction = section('docs/functions.md', 'The delay function');
export const readme = section('README.md', 'Routes for any language');
