/** A client of any supported version of `google-auth-library`. */
export interface AuthHeaderSource {
  /** Version 9 returns a plain object, and later versions return `Headers`. */
  getRequestHeaders(url?: string): Promise<Headers | Record<string, string>>;
}

/** The headers that authenticate a request, with lower-case names. */
export async function authHeadersOf(
  source: AuthHeaderSource,
  url?: string,
): Promise<Record<string, string>> {
  return Object.fromEntries(new Headers(await source.getRequestHeaders(url)));
}
