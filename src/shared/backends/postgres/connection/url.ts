import { textOf } from '../../../core/errors.ts';
import { sqlStateOf } from '../decide.ts';

const invalidPassword = '28P01';
const encodePassword =
  'percent-encode the password (# as %23, / as %2F, ? as %3F, @ as %40, % as %25, & as %26, a space as %20)';
const variable = /\$\{\w+\}|\$\(\w+\)|[:/@]\$[A-Z][A-Z_\d]*(?=[:/@]|$)/;
const expandVariable =
  'contains what looks like a variable that was not expanded: put its value in the URL';

const isPostgresUrl = (url: string): boolean => /^postgres(ql)?:\/\//i.test(url);

/** The text between the scheme and the first `/`, `?` or `#`, and the text from there on. */
function split(url: string): { authority: string; rest: string } {
  const [, authority = '', rest = ''] = /\/\/([^/?#]*)(.*)/s.exec(url) ?? [];
  return { authority, rest };
}

/** Parameters in whose value an `@` is usual, as in the name of an IAM user. */
const freeText = /[?&](user|password|host|application_name|options|ssl\w+)=[^&#]*/g;

/**
 * Whether a raw `/`, `?` or `#` may have ended the password early. The URL may be right all the
 * same: the name of a database can contain an `@`.
 */
function mayCutPassword(url: string): boolean {
  const { authority, rest } = split(url);
  return authority.includes(':') && rest.replace(freeText, '').includes('@');
}

/** Whether a password seems to follow a wrong separator, as in `/shop&password=…`. */
function mayEmbedPassword(url: string): boolean {
  const parsed = parseAsPg(url);
  if (!parsed) return false;
  const values = [...parsed.searchParams].flatMap(([name, value]) =>
    name === 'password' ? [] : [value],
  );
  return (
    (parsed.password === '' && /%3a/i.test(parsed.username)) ||
    [parsed.username, parsed.host, parsed.pathname, ...values].some((part) =>
      /password=/i.test(part),
    )
  );
}

/** Whether the user, host, port or database that `pg` reads may hold a part of the password. */
export const mayMisplacePassword = (url: string): boolean =>
  mayCutPassword(url) || mayEmbedPassword(url);

/** `pg` accepts spaces, a `%` that begins no escape, and a user without a host. */
function parseAsPg(url: string): URL | null {
  const escaped = / |%[^a-f\d]|%[a-f\d][^a-f\d]/i.test(url)
    ? encodeURI(url.toWellFormed()).replace(/%25(\d\d)/g, '%$1')
    : url;
  return URL.parse(escaped) ?? URL.parse(escaped.replace('@/', '@host/'));
}

function canDecode({ username, password, hostname, pathname, searchParams }: URL): boolean {
  const parts = Object.entries({ user: username, password, host: hostname });
  // With a `host` parameter, `pg` takes a socket's path as the start of the database's name.
  const prefix = searchParams.get('host') && /^%2f/i.test(hostname) ? hostname : '';
  try {
    for (const [name, part] of parts) if (!searchParams.get(name)) decodeURIComponent(part);
    decodeURI(prefix + pathname);
    return true;
  } catch {
    return false;
  }
}

function schemeFault(url: string): string {
  const fault = 'is not a Postgres URL; it must begin with postgres:// or postgresql://';
  if (/^jdbc:/i.test(url)) return `${fault}: remove jdbc:`;
  if (/^postgres(ql)?\+\w+:/i.test(url)) return `${fault}: remove the + and the driver's name`;
  if (/^\\?["'`‘“<]/.test(url)) return `${fault}: remove the quotes or brackets around it`;
  if (/^[\w -]+[ =]["']?postgres(ql)?:\/\//i.test(url))
    return `${fault}: remove the command or the variable's name before it`;
  if (/^\$[{(]?\w+[})]?$/.test(url)) return `${fault}: it is a variable that was not expanded`;
  return fault;
}

function syntaxFault(url: string): string {
  if (mayCutPassword(url)) return `has a raw #, / or ? in its password: ${encodePassword}`;
  const { authority } = split(url);
  const address = authority.slice(authority.lastIndexOf('@') + 1);
  if (variable.test(`@${address}`)) return expandVariable;
  if (address.includes(',')) return 'lists several hosts, which pg does not support: keep one';
  if (/^[a-z][\w.-]*:[a-z]+-[a-z]+\d+:/.test(address))
    return 'has a Cloud SQL connection name as its host: write postgres://USER:PASSWORD@/DATABASE?host=/cloudsql/CONNECTION-NAME';
  return 'has an invalid host or port: write postgres://USER:PASSWORD@HOST:5432/DATABASE, with an IPv6 address in brackets';
}

/**
 * Why `pg` cannot read a URL, and the fix. The text follows the URL's name, and quotes no part of
 * the URL.
 */
export function urlFault(url: string): string | undefined {
  if (!isPostgresUrl(url)) return schemeFault(url);
  const parsed = parseAsPg(url);
  if (!parsed) return syntaxFault(url);
  return canDecode(parsed) ? undefined : `has a % that begins no valid escape: ${encodePassword}`;
}

/** Why the server may have received another password than the one that the user has typed. */
function passwordAdvice(url: string): string {
  const { authority, rest } = split(url);
  const inQuery = /[?&]password=(.*)/s.exec(rest)?.[1];
  const password = inQuery ?? /:(.*)@/s.exec(authority)?.[1] ?? '';
  if (variable.test(`:${password}`)) return `The password in the URL ${expandVariable}`;
  if (/^(\[.*\]|<.*>|".*"|'.*')$/s.test(password))
    return 'The password in the URL is in brackets or quotes, which count as part of it: remove them';
  return (inQuery === undefined ? /%/ : /[%&#+]/).test(password)
    ? `Check the user and the password in the URL, and ${encodePassword}`
    : 'Check the user and the password in the URL';
}

/**
 * What to report instead of the error of a failed connection, or `undefined` to report the error.
 * The text holds no part of the password.
 * @param hasPassword whether the URL, PGPASSWORD or a password file has supplied one
 */
export function connectionFault(
  url: string,
  error: unknown,
  hasPassword: boolean,
): string | undefined {
  if (mayMisplacePassword(url)) {
    const { code } = Object(error);
    const failed = `the connection failed${typeof code === 'string' ? ` (${code})` : ''}, and the URL seems to have`;
    return mayCutPassword(url)
      ? `${failed} a raw #, / or ? in its password: ${encodePassword}. If the @ belongs to a parameter, write it as %40`
      : `${failed} its password in the wrong place: write postgres://USER:PASSWORD@HOST:5432/DATABASE`;
  }
  const isRejected = sqlStateOf(error) === invalidPassword;
  if (!hasPassword && (isRejected || /^SASL:.*password/.test(textOf(error))))
    return 'the server requires a password, and the URL has none: write postgres://USER:PASSWORD@HOST:5432/DATABASE, or set PGPASSWORD';
  return isRejected ? `${textOf(error)}. ${passwordAdvice(url)}` : undefined;
}

/**
 * The URL for a connection that is encrypted already. `pg` prefers the URL's parameters to its
 * options, and the server behind such a tunnel refuses a second TLS handshake.
 */
export function withoutTls(url: string): string {
  const [, address = url, query = ''] = /^([^?]*)\?(.*)$/s.exec(url) ?? [];
  const kept = query.split('&').filter((one) => one !== '' && !/^(ssl|uselibpqcompat)/.test(one));
  return `${address}?${[...kept, 'sslmode=disable'].join('&')}`;
}
