import { expect, test } from 'vitest';
import {
  breaksOf,
  interfaceOf,
} from '../../../tools/scripts/released-tests/terraform-interface.ts';

const released = `
variable "region" { default = "west" }
variable "routes" {
  type = map(object({
    url = string # not "optional(string)"
    retry = optional(object({ codes = optional(list(number), [429, 503]) }), {})
  }))
}
output "uris" { value = 1 }`;

test.each([
  ['"west"', '"east"', ['region was "west", and is "east"']],
  ['"region"', '"place"', ['the input region is gone']],
  ['"uris"', '"urls"', ['the output uris is gone']],
  ['503', '500', ['routes.retry.codes was [429,503], and is [429,500]']],
  ['url =', 'uri =', ['the input routes.url is gone', 'the new input routes.uri is required']],
  ['{ default = "west" }', '{}', ['region was "west", and is required']],
  ['url = string', 'url = optional(string)', []],
  ['url =', 'sink = optional(object({ name = string }))\nurl =', []],
])('a module in which %s becomes %s has the breaks %j', async (from, to, breaks) => {
  const current = await interfaceOf([released.replace(from, to)]);
  expect(breaksOf(await interfaceOf([released]), current)).toEqual(breaks);
});
