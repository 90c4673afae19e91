/** The search field for runs. A whole ID opens its run. Anything else becomes a filter of the list. */
import { useLocation } from 'preact-iso/router';
import { read } from '../api/client';
import { pathOf } from '../lib/links/base-path';
import { type Filters, filtersFrom, parseSearch, runHref, runsHref, withFilters } from '../lib/lists/filters';

/** The filters in the address of the page. The router itself keeps only one value of each name. */
export function useFilters(): Filters {
  const { path, url } = useLocation();
  return pathOf(path) === '/runs' ? filtersFrom(new URL(url, location.href).search) : {};
}

export function Search() {
  const { route } = useLocation();
  const filters = useFilters();
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    const text = String(new FormData(form).get('find')).trim();
    form.reset();
    route((await exists(text)) ? runHref(text) : runsHref(withFilters(filters, [parseSearch(text)])));
  };
  return (
    <form class="search" role="search" onSubmit={submit}>
      <input
        id="find"
        name="find"
        type="search"
        aria-label="Find a run by ID or attribute"
        title="A part of an ID, an error or an attribute, such as ada or customer=ada"
        placeholder="Find a run"
        autocomplete="off"
        spellcheck={false}
      />
      <kbd aria-hidden="true">/</kbd>
    </form>
  );
}

async function exists(id: string): Promise<boolean> {
  if (!id) return false;
  try {
    await read('/runs/{id}', { id });
    return true;
  } catch {
    return false;
  }
}
