import type { Toolkit } from 'pubsub-toolkit';
import { z } from 'zod';

const InvoiceRun = z.object({ plan: z.enum(['monthly', 'yearly']) });

export async function invoiceMonthly(
  ptk: Toolkit,
  invoice: (plan: string, month: string) => Promise<void>,
) {
  const runs = ptk.topic('invoice-runs', { schema: InvoiceRun });
  await runs.subscribe('invoicing', async ({ value, dueAt }) => {
    if (!dueAt) throw new Error('this message is not from a schedule');
    // A late or retried run still invoices the month in which it was due.
    await invoice(value.plan, dueAt.toISOString().slice(0, 7));
  });
  await runs.schedule({ plan: 'monthly' }, { id: 'invoice-runs/monthly', cron: '0 6 1 * *' });
}
