/** Does nothing, so that the benchmark measures only the code around the sink. */
export default async () => {};
