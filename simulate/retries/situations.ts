export const situations = {};
