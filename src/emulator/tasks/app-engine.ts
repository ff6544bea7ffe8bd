export type AppEngine = ReturnType<typeof createAppEngine>;

/**
 * Where App Engine tasks go: to the app that the emulator was started with, or else to the process that said last that it takes them. One that
 * has died is forgotten once its port refuses a call.
 */
export function createAppEngine(given: string | undefined) {
  const served: string[] = [];
  const leave = (url: string) => {
    const at = served.indexOf(url);
    if (at !== -1) served.splice(at, 1);
  };
  return {
    url: (): string | undefined => given ?? served.at(-1),
    serve(url: string): void {
      leave(url);
      served.push(url);
    },
    leave,
  };
}
