/** Addresses. The console is served at the root of a node, or below the prefix of a proxy. */

/** Empty, or a prefix such as `/holdfast`. It comes from the `<base>` of the page. */
const PREFIX =
  typeof document === 'undefined' ? '' : new URL('.', document.baseURI).pathname.replace(/\/$/, '');

/** The address of a page: `/runs` becomes `/holdfast/runs` behind such a proxy. */
export function href(path: string): string {
  return PREFIX + path;
}

/** The opposite of `href`. */
export function pathOf(address: string): string {
  return address.slice(PREFIX.length) || '/';
}

/**
 * Fills in the path, as in `/runs/{id}`, and puts all other values into the query. An array repeats its parameter. Empty values and
 * `false` are left out.
 */
export function pathWith(template: string, params: object): string {
  let path = template;
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(params)) {
    if (path.includes(`{${name}}`)) path = path.replace(`{${name}}`, segment(String(value)));
    else for (const item of [value].flat().filter(isSet)) query.append(name, String(item));
  }
  return query.size ? `${path}?${query}` : path;
}

const isSet = (value: unknown) => value != null && value !== '' && value !== false;

/** Browsers take `.` and `..` for relative paths, even if they are escaped. So a space follows them, which nodes ignore. */
function segment(value: string): string {
  return encodeURIComponent(value === '.' || value === '..' ? `${value} ` : value);
}
