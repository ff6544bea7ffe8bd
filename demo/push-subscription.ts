/** The fields of a subscription that pushes to a function, with a short back-off. */
export const pushingTo = (pushEndpoint: string) => ({
  pushConfig: { pushEndpoint },
  retryPolicy: { minimumBackoff: '0.1s', maximumBackoff: '1s' },
});
