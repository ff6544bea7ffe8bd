const notFound = 5;

/** Whether an error, or its cause, has the gRPC status NOT_FOUND. */
export const isNotFound = (error: unknown): boolean =>
  [error, Object(error).cause].some((one) => Object(one).code === notFound);
