import { typeNameOf } from './message-limits.ts';

/**
 * Other object types lose their contents in JSON (a `Map`, a promise) or change their type (binary
 * data).
 */
const plainTypes = new Set(['Object', 'Array', 'Number', 'String', 'Boolean']);

/**
 * Describes an object whose content JSON would drop, and how to fix that, without quoting it.
 * @param value the result of its `toJSON`, if it has one
 */
export function droppedContentOf(value: object): string | undefined {
  const prototype: object | null = Object.getPrototypeOf(value);
  const type = typeNameOf(value);
  if (!plainTypes.has(type)) return `a value of type ${type}, which JSON cannot represent`;
  if (type !== 'Object' || prototype === Object.prototype || prototype === null) return undefined;
  const { methodName } = Object(value);
  // Some have a public field, such as the operand of `increment`, but their meaning is their class.
  if (/^FieldValue\.\w+$/.test(typeof methodName === 'string' ? methodName : ''))
    return `${methodName}(), which only Firestore can evaluate; pass the value itself, such as new Date()`;
  const hides = hidingByPrototype.getOrInsertComputed(prototype, hidingOf);
  const isDropped =
    hides === 'fields' ||
    (Object.keys(value).length === 0 && (hides === 'perhaps' || Reflect.ownKeys(value).length > 0));
  return isDropped
    ? `an instance of ${prototype.constructor?.name || 'a class'}, whose content is not in public fields, so JSON would drop it; give its class a toJSON method, or pass a plain object`
    : undefined;
}

/**
 * `fields`: a getter returns private state. `perhaps`: an instance without a public field has its
 * content elsewhere.
 */
type Hiding = 'fields' | 'perhaps' | 'nothing';
const hidingByPrototype = new WeakMap<object, Hiding>();

/** A private field as written, as compilers rewrite it for older targets, or in a `WeakMap`. */
const readsPrivateState =
  /\.#[\p{ID_Continue}$]+(?![\p{ID_Continue}$(])|private_?(field_?)?get|\.get\(this\)/iu;

/** A getter that assigns a private field computes it from the others. */
const fillsCache = /\.#[\p{ID_Continue}$]+\s*(\?\?|\|\|)?=(?!=)/u;

/**
 * Reads the source of getters, because calling one may have effects: that of a lazy relation
 * queries the database. The last prototype is the `Object.prototype` of some realm.
 */
function hidingOf(prototype: object): Hiding {
  const members: PropertyDescriptor[] = [];
  for (let one = prototype; Object.getPrototypeOf(one); one = Object.getPrototypeOf(one))
    members.push(...Object.values(Object.getOwnPropertyDescriptors(one)));
  const readsPrivate = (code: unknown) =>
    typeof code === 'function' && readsPrivateState.test(Function.prototype.toString.call(code));
  if (members.some(({ get }) => readsPrivate(get) && !fillsCache.test(String(get))))
    return 'fields';
  return members.some(({ value }) => typeof value !== 'function' || readsPrivate(value))
    ? 'perhaps'
    : 'nothing';
}
