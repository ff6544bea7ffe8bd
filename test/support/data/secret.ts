/**
 * User data that must not leak. It is one word with letters outside hexadecimal, so no timestamp,
 * port or id contains it, and no escaping changes it. Search for it alone, without its context.
 */
export const secret = 'xqzconfidentialvwk4111';
