type Report = {
  /** The earliest due time in the previous report of the watch, and in this one. */
  readonly beforeMs: number | undefined;
  readonly dueAtMs: number | undefined;
  /** When this process last claimed or changed a record. */
  readonly claimedAtMs: number;
  readonly nowMs: number;
};

/** Whether a report shows that another process has taken a due record. */
export const isTakenElsewhere = ({ beforeMs, dueAtMs, claimedAtMs, nowMs }: Report): boolean =>
  beforeMs !== undefined &&
  beforeMs <= nowMs &&
  claimedAtMs < beforeMs &&
  (dueAtMs === undefined || dueAtMs > beforeMs);
