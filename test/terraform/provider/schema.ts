import { readFileSync } from 'node:fs';

export type Primitive = 'string' | 'number' | 'bool';
/** An attribute type in Terraform's JSON notation. */
export type AttributeType =
  | Primitive
  | readonly ['list' | 'set' | 'map', Primitive]
  | readonly ['list' | 'set', readonly ['object', Readonly<Record<string, unknown>>]];

export type Attribute = {
  readonly type: AttributeType;
  readonly required: boolean;
  readonly optional: boolean;
  /**
   * Whether the service computes the value if the configuration omits it. Without `optional`, the
   * attribute is read-only.
   */
  readonly computed: boolean;
  readonly sensitive: boolean;
};
export type NestedBlock = {
  readonly nesting: 'single' | 'list' | 'set';
  readonly min: number;
  readonly max: number;
  readonly block: Block;
};
export type Block = {
  readonly attributes: ReadonlyMap<string, Attribute>;
  readonly blocks: ReadonlyMap<string, NestedBlock>;
};

/**
 * The format of a member in `google-schema.json`: `"string required"`,
 * `{ "block": "list 0..1", "of": … }`, or `{ "computed": "list", "of": … }` for a read-only list of
 * objects.
 */
type MemberJson =
  | string
  | { readonly block: string; readonly of: BlockJson }
  | { readonly computed: 'list' | 'set'; readonly of: BlockJson };
type BlockJson = { readonly [name: string]: MemberJson };
type SchemaJson = {
  readonly provider: BlockJson;
  readonly data: Readonly<Record<string, BlockJson>>;
  readonly resources: Readonly<Record<string, BlockJson>>;
};

export type Schema = {
  readonly provider: Block;
  readonly data: ReadonlyMap<string, Block>;
  readonly resources: ReadonlyMap<string, Block>;
};

/** The part of the hashicorp/google 7.33 schema that this project may use. */
export const googleSchema: Schema = readSchema(
  JSON.parse(readFileSync(new URL('./google-schema.json', import.meta.url), 'utf8')),
);

/** @throws Error that names the malformed member */
export function readSchema({ provider, data, resources }: SchemaJson): Schema {
  const all = (blocks: Readonly<Record<string, BlockJson>>) =>
    new Map(Object.entries(blocks).map(([type, kept]) => [type, readBlock(kept, type)]));
  return { provider: readBlock(provider, 'provider'), data: all(data), resources: all(resources) };
}

function readBlock(kept: BlockJson, path: string): Block {
  const attributes = new Map<string, Attribute>();
  const blocks = new Map<string, NestedBlock>();
  for (const [name, member] of Object.entries(kept)) {
    const at = `${path}.${name}`;
    if (typeof member === 'string') attributes.set(name, readAttribute(member, at));
    else if ('block' in member)
      blocks.set(name, readNested(member.block, readBlock(member.of, at), at));
    else attributes.set(name, computedList(member.computed, readBlock(member.of, at)));
  }
  return { attributes, blocks };
}

function readAttribute(text: string, path: string): Attribute {
  const [, type = '', words = ''] =
    /^(\S+)((?: required| optional| computed| sensitive)+)$/.exec(text) ?? [];
  const [, collection, element] = /^(list|set|map)\((string|number|bool)\)$/.exec(type) ?? [];
  if (!collection && !/^(string|number|bool)$/.test(type))
    throw new Error(`${path} is written "${text}"`);
  const says = (word: string) => words.includes(word);
  return {
    type: collection ? ([collection, element] as unknown as AttributeType) : (type as Primitive),
    required: says('required'),
    optional: says('optional'),
    computed: says('computed'),
    sensitive: says('sensitive'),
  };
}

function computedList(collection: 'list' | 'set', block: Block): Attribute {
  const members = Object.fromEntries([...block.attributes].map(([name, { type }]) => [name, type]));
  return {
    type: [collection, ['object', members]],
    required: false,
    optional: false,
    computed: true,
    sensitive: false,
  };
}

function readNested(text: string, block: Block, path: string): NestedBlock {
  const [, nesting, min, max] = /^(single|list|set) (\d+)\.\.(\d+|\*)$/.exec(text) ?? [];
  if (!nesting) throw new Error(`${path} is written "${text}"`);
  return {
    nesting: nesting as NestedBlock['nesting'],
    min: Number(min),
    max: max === '*' ? Number.POSITIVE_INFINITY : Number(max),
    block,
  };
}
