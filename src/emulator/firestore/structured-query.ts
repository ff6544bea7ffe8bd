import type { Value } from './values.ts';

export type FieldReference = { readonly fieldPath: string };

export type UnaryFilter = { readonly field: FieldReference | null; readonly op: string };
export type FieldFilter = UnaryFilter & { readonly value: Value | null };

/** A `StructuredQuery.Filter` in its wire format. */
export type Filter =
  | {
      readonly filterType: 'compositeFilter';
      readonly compositeFilter: { readonly op: string; readonly filters: readonly Filter[] };
    }
  | { readonly filterType: 'fieldFilter'; readonly fieldFilter: FieldFilter }
  | { readonly filterType: 'unaryFilter'; readonly unaryFilter: UnaryFilter };

/** A `StructuredQuery.FindNearest` in its wire format. */
export type FindNearest = {
  readonly vectorField: FieldReference | null;
  readonly queryVector: Value | null;
  readonly distanceMeasure: string;
  readonly limit: { readonly value: number } | null;
  readonly distanceResultField: string;
  readonly distanceThreshold: { readonly value: number } | null;
};

export type Cursor = { readonly values: readonly Value[]; readonly before: boolean };

/** A `google.firestore.v1.StructuredQuery` in its wire format. */
export type StructuredQuery = {
  readonly select: { readonly fields: readonly FieldReference[] } | null;
  readonly from: readonly { readonly collectionId: string; readonly allDescendants: boolean }[];
  readonly where: Filter | null;
  readonly orderBy: readonly {
    readonly field: FieldReference | null;
    readonly direction: string;
  }[];
  readonly startAt: Cursor | null;
  readonly endAt: Cursor | null;
  readonly offset: number;
  readonly limit: { readonly value: number } | null;
  readonly findNearest: FindNearest | null;
};
