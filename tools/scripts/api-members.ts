import { nameOf, type SyntaxNode, textOf } from '../../test/rules/source.ts';
import { declarationOf, docstringEnding, endOf, listOf, startOf } from './api-sources.ts';

/** A property or method of an object type. */
export type Member = {
  readonly name: string;
  readonly file: string;
  readonly doc: string;
  readonly isOptional: boolean;
  /** A property's type, or each overload of a method without its name. */
  readonly types: readonly string[];
  /** The syntax of a property's type; absent for a method. */
  readonly node: SyntaxNode | undefined;
};

/** A type on one line, without comments and the modifiers that a caller can ignore. */
const compact = (type: string): string =>
  type
    .replace(/\/\*[\s\S]*?\*\/|\breadonly /g, '')
    .replace(/NoInfer<(\w+)>/g, '$1')
    .replace(/\s+/g, ' ')
    .replace(/(\?: [^;]*?) \| undefined(?=;| \})/g, '$1')
    .replace(/(?<=\() |,? (?=\))|^\| |;$|;(?= \})/g, '');

function literalMembers(file: string, literal: SyntaxNode): readonly Member[] {
  const text = textOf(file);
  const members = new Map<string, Member>();
  let before = startOf(literal);
  for (const member of listOf(literal.members)) {
    const doc = docstringEnding(text.slice(before, startOf(member)));
    before = endOf(member);
    const name = nameOf(member.key);
    if (name === '') continue;
    const isOptional = member.optional === true;
    const node = (member.typeAnnotation as SyntaxNode | undefined)?.typeAnnotation as
      | SyntaxNode
      | undefined;
    const written = compact(
      node ? text.slice(startOf(node), endOf(node)) : text.slice(endOf(member.key), endOf(member)),
    );
    const type = isOptional
      ? written.replace(/^\?| \| undefined$/g, '').replace(/^\((\(.*)\)$/, '$1')
      : written;
    const overload = members.get(name);
    members.set(name, {
      name,
      file,
      node,
      isOptional,
      doc: overload?.doc || doc,
      types: [...(overload?.types ?? []), type],
    });
  }
  return [...members.values()];
}

/** A later part of an intersection narrows a member, and inherits its docstring. */
function merged(members: readonly Member[]): readonly Member[] {
  const byName = new Map<string, Member>();
  for (const member of members)
    byName.set(member.name, { ...member, doc: member.doc || (byName.get(member.name)?.doc ?? '') });
  return [...byName.values()];
}

function referencedMembers(file: string, reference: SyntaxNode): readonly Member[] | undefined {
  const name = nameOf(reference.typeName);
  const [target, keys] = listOf((reference.typeArguments as SyntaxNode | undefined)?.params);
  if (name === 'Partial')
    return membersOf(file, target)?.map((member) => ({ ...member, isOptional: true }));
  if (name === 'Pick' || name === 'Omit') {
    const listed = textOf(file).slice(startOf(keys), endOf(keys));
    return membersOf(file, target)?.filter(
      (member) => listed.includes(`'${member.name}'`) === (name === 'Pick'),
    );
  }
  const declaration = declarationOf(file, name);
  return declaration && membersOf(declaration.file, declaration.node);
}

/**
 * The members of an object type, through aliases, intersections, `Partial`, `Pick` and `Omit`;
 * `undefined` for any other type.
 */
export function membersOf(
  file: string,
  node: SyntaxNode | undefined,
): readonly Member[] | undefined {
  switch (node?.type) {
    case 'TSTypeAliasDeclaration':
    case 'TSParenthesizedType':
      return membersOf(file, node.typeAnnotation as SyntaxNode);
    case 'TSTypeLiteral':
      return listOf(node.members).every(({ key }) => key) ? literalMembers(file, node) : undefined;
    case 'TSTypeReference':
      return referencedMembers(file, node);
    case 'TSIntersectionType': {
      const parts = listOf(node.types).map((part) => membersOf(file, part));
      return parts.every((part) => part !== undefined) ? merged(parts.flat()) : undefined;
    }
    default:
      return undefined;
  }
}

/**
 * The members of every object type within a union or intersection, such as
 * `{ a } | { b } | undefined`.
 */
export function nestedMembersOf(file: string, node: SyntaxNode | undefined): readonly Member[] {
  if (!node) return [];
  const members = membersOf(file, node);
  if (members) return members;
  const alias = declarationOf(file, nameOf(node.typeName));
  if (alias) return nestedMembersOf(alias.file, alias.node);
  return listOf(node.types ?? [node.typeAnnotation]).flatMap((part) => nestedMembersOf(file, part));
}

/** @throws Error if the file has no such object type */
export function membersOfType(file: string, name: string): readonly Member[] {
  const declaration = declarationOf(file, name);
  const members = declaration && membersOf(declaration.file, declaration.node);
  if (!members) throw new Error(`${file} has no object type ${name}`);
  return members;
}
