/** Named views: filters that this browser stores under a name. */
import { eachFilter, type Filters, filtersFrom, runsHref } from '../lib/lists/filters';
import { Button } from './button';
import { Dialog, DialogButton } from './dialog';
import { TextField, textOf } from './fields';
import { preference } from './preference';

/** Stored as a query, in which each name has the query of its filters. */
const stored = preference('views', '');
// Otherwise, this tab would overwrite the views that another one has saved.
addEventListener('storage', ({ key, newValue }) => {
  if (key === 'holdfast.views') stored.value = newValue ?? '';
});

/** Without filters, the view is deleted. */
function store(name: string, filters?: Filters) {
  const views = new URLSearchParams(stored.value);
  if (filters) views.set(name, String(new URLSearchParams(eachFilter(filters))));
  else views.delete(name);
  stored.value = String(views);
}

export function Views({ filters }: { filters: Filters }) {
  const views = [...new URLSearchParams(stored.value)].map(([name, query]) => ({
    name,
    address: runsHref(filtersFrom(query)),
  }));
  const current = views.find(({ address }) => address === runsHref(filters));
  const save = async (form: FormData) => {
    store(textOf(form, 'name'), filters);
    return true;
  };
  const dialog = (
    <Dialog title="Save view" action="Save" onSubmit={save}>
      <TextField
        name="name"
        label="Name"
        hint="Stored in this browser. It replaces a view with the same name."
        required
        pattern=".*\S.*"
        maxLength={40}
      />
    </Dialog>
  );
  return (
    <nav class="views" aria-label="Views">
      {views.map((view) => (
        <a key={view.name} href={view.address} aria-current={view === current}>
          {view.name}
        </a>
      ))}
      {current && (
        <Button class="quiet" onClick={() => store(current.name)}>
          Delete view
        </Button>
      )}
      <DialogButton class="quiet" isHidden={!!current || !eachFilter(filters).length} dialog={dialog}>
        Save view…
      </DialogButton>
    </nav>
  );
}
