// Compares the shop's own tables with what the customers ordered. This module imports nothing, and
// sees none of the toolkit's state.

export type Order = { readonly id: string; readonly customer: string };

/**
 * The contents of the shop's tables. Each list of order ids is in the sequence in which the service
 * wrote them.
 */
export type Tables = {
  readonly orders: readonly string[];
  /** The payment provider's own records. */
  readonly charges: readonly string[];
  readonly payments: readonly string[];
  /** The orders whose status is `paid`, in any sequence. */
  readonly markedPaid: readonly string[];
  readonly points: readonly string[];
  readonly shipments: readonly string[];
  readonly parcels: Readonly<Record<string, { shippedAtMs: number; reminder?: string }>>;
  readonly mails: readonly { readonly id: string; readonly sentAtMs: number }[];
};

export type Expected = {
  /**
   * The orders that the shop accepted. Each customer's orders are in the sequence in which they
   * were placed.
   */
  readonly accepted: readonly Order[];
  /** The orders that were in the orders table before its restore, and not after it. */
  readonly rolledBack: ReadonlySet<string>;
  /** The accepted orders from this index on were placed after the loyalty subscription was created. */
  readonly pointsFrom: number;
  readonly reminderDelayMs: number;
};

export const faultNames = ['lost', 'duplicated', 'outOfOrder', 'early', 'stuck'] as const;
export type FaultName = (typeof faultNames)[number];

/**
 * The ids of the orders with each fault.
 * - `lost`: a service went on to a later order of the customer without this one, or a confirmed
 *   order, a charge or an uncancelled reminder is missing.
 * - `stuck`: a service has handled neither this order nor a later one of the customer, or the order
 *   is paid and not marked as paid.
 * - `duplicated`: an effect exists twice, or although it was cancelled or never ordered.
 * - `outOfOrder`: a service handled it after a later order of the customer.
 * - `early`: its reminder came before the delay had passed.
 */
export function check(tables: Tables, expected: Expected): Record<FaultName, string[]> {
  const { accepted, rolledBack, pointsFrom, reminderDelayMs } = expected;
  const faults: [FaultName, string][] = [];
  const report = (name: FaultName, ids: readonly string[]) => {
    for (const id of ids) faults.push([name, id]);
  };
  const stored = new Set(tables.orders);
  // The orders that must be complete. An order that a database restore removed may be missing or
  // late in any table, but still must not be processed twice.
  const due = accepted.filter(({ id }) => stored.has(id) || !rolledBack.has(id));
  const dueIds = due.map(({ id }) => id);
  const known = new Set([...accepted.map(({ id }) => id), ...stored, ...rolledBack]);

  function checkService(written: readonly string[], input: ReadonlySet<string>): void {
    const lineOf = new Map(written.map((id, line) => [id, line] as const).toReversed());
    for (const orders of Map.groupBy(due, ({ customer }) => customer).values()) {
      let firstLater = Number.POSITIVE_INFINITY;
      for (const { id } of orders.toReversed()) {
        const line = lineOf.get(id);
        if (line === undefined) {
          if (input.has(id)) report(Number.isFinite(firstLater) ? 'lost' : 'stuck', [id]);
        } else if (line > firstLater) report('outOfOrder', [id]);
        else firstLater = line;
      }
    }
  }

  const [paid, charged] = [new Set(tables.payments), new Set(tables.charges)];
  report(
    'lost',
    dueIds.filter((id) => !stored.has(id) || (paid.has(id) && !charged.has(id))),
  );
  checkService(tables.payments, stored);
  checkService(tables.points, new Set(accepted.slice(pointsFrom).map(({ id }) => id)));
  checkService(tables.shipments, paid);
  const marked = new Set(tables.markedPaid);
  report(
    'stuck',
    tables.orders.filter((id) => paid.has(id) && !marked.has(id)),
  );

  const reminded = tables.mails.map(({ id }) => id);
  for (const ids of [tables.charges, tables.payments, tables.points, tables.shipments, reminded]) {
    const seen = new Set<string>();
    report(
      'duplicated',
      ids.filter((id) => !known.has(id) || seen.size === seen.add(id).size),
    );
  }

  const sentAtMs = new Map(tables.mails.map((mail) => [mail.id, mail.sentAtMs]));
  const mustRemind = new Set(dueIds);
  for (const [id, { shippedAtMs, reminder }] of Object.entries(tables.parcels)) {
    const atMs = sentAtMs.get(id);
    if (atMs === undefined) {
      if (reminder !== 'cancelled' && mustRemind.has(id)) report('lost', [id]);
      continue;
    }
    if (reminder === 'cancelled') report('duplicated', [id]);
    if (atMs < shippedAtMs + reminderDelayMs) report('early', [id]);
  }

  const idsOf = (name: FaultName) => [
    ...new Set(faults.flatMap(([fault, id]) => (fault === name ? [id] : []))),
  ];
  return {
    lost: idsOf('lost'),
    duplicated: idsOf('duplicated'),
    outOfOrder: idsOf('outOfOrder'),
    early: idsOf('early'),
    stuck: idsOf('stuck'),
  };
}
