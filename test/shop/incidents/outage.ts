import type { Finding } from '../../../src/cli/doctor/facts.ts';
import { confirm, type Stage } from '../stage.ts';
import { blockedCustomers } from '../tables.ts';

/** The payment API fails in two ways until streams are blocked by both. One command resumes them. */
export async function paymentOutage(stage: Stage): Promise<void> {
  const { payments, operator } = stage;
  const kinds = new Map<string, 'drop' | 'unavailable'>();
  const end = payments.inject((order) => {
    if (!kinds.has(order)) kinds.set(order, kinds.size % 2 === 0 ? 'drop' : 'unavailable');
    return kinds.get(order);
  });
  await stage.traffic(10);
  await stage.until('streams are blocked', async () => (await blockedCustomers(stage)).length >= 2);
  await operator.diagnose('billing', 'streams that two errors have blocked', (findings) =>
    findings.filter(isBlock).length >= 2 ? true : undefined,
  );
  end();

  const findings = (await operator.doctor('billing')).filter(isBlock);
  const count = findings.reduce((sum, one) => sum + (one.blockedStreams?.count ?? 1), 0);
  stage.say(`${count} streams are blocked, in ${findings.length} groups`);
  const command = findings
    .flatMap(({ otherCommands = [] }) => otherCommands)
    .find(({ action }) => action === 'resume-all')?.command;
  if (!command)
    throw new Error(
      `doctor prints no command for all groups: ${JSON.stringify(findings, null, 2)}`,
    );
  await Promise.all([stage.traffic(4), operator.recover('the payment outage', 'billing', command)]);
  confirm(!(await operator.doctor('billing')).some(isBlock), 'one command has ended the outage');
}

export const isBlock = ({ blockedStreams, diagnosis }: Finding): boolean =>
  blockedStreams !== undefined || diagnosis?.state === 'blocked';
