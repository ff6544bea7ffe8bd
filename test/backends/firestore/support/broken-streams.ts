import type { FaultSite, Faults } from '../../../../src/emulator/core/faults.ts';

/**
 * `call` counts the streamed calls from 0; `sent` is the number of responses that this call has
 * sent.
 */
export type BreakPoint = { readonly call: number; readonly sent: number };

/**
 * Ends Firestore's response streams with UNAVAILABLE at chosen points. The emulator's own fault
 * injection can break a stream after its first response only by chance.
 *
 * @param rpc such as `Firestore.RunQuery`; every streamed call if absent
 * @returns a function that stops the faults and returns how many streams were broken
 */
export function breakStreams(
  faults: Faults,
  { projectId, rpc }: { readonly projectId: string; readonly rpc?: string },
  breaksAt: (point: BreakPoint) => boolean,
): () => number {
  const { roll } = faults;
  // The emulator passes the same `FaultSite` object before each response of a call, so that object
  // identifies the call.
  const points = new Map<FaultSite, BreakPoint>();
  let isStopped = false;
  let broken = 0;
  faults.roll = (kind, site) => {
    const matches =
      kind === 'close-stream' &&
      site.resource.startsWith(`projects/${projectId}/`) &&
      (rpc ?? site.rpc) === site.rpc;
    if (isStopped || !matches) return roll(kind, site);
    const point = points.get(site) ?? { call: points.size, sent: 0 };
    points.set(site, { ...point, sent: point.sent + 1 });
    if (!breaksAt(point)) return undefined;
    broken += 1;
    return { kind, delayMs: 0 };
  };
  return () => {
    isStopped = true;
    return broken;
  };
}
