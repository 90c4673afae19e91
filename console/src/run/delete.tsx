/** Deletes a run that has ended, with its child runs and all of their data. */
import { useLocation } from 'preact-iso/router';
import { forgetRuns } from '../api/cached-read';
import { change } from '../api/client';
import { Dialog } from '../components/dialog';
import { DeletionReasonField, textOf } from '../components/fields';
import { perform } from '../components/notice';
import { runsHref } from '../lib/lists/filters';

export function DeleteDialog({ id }: { id: string }) {
  const { route } = useLocation();
  const remove = async (form: FormData) => {
    const isDeleted = await perform(
      `delete ${id}`,
      () => change('post', '/runs/{id}/delete', { id }, { reason: textOf(form, 'reason') }),
      () => `Deleted ${id}.`,
    );
    if (!isDeleted) return false;
    forgetRuns([id]);
    route(runsHref({}), true);
    return true;
  };
  return (
    <Dialog title={`Delete ${id}?`} action="Delete run" dismiss="Keep it" isDangerous onSubmit={remove}>
      <p>
        This deletes the run and its child runs, with their inputs, outputs and journals. It cannot be undone.
        Backups keep them until they expire.
      </p>
      <DeletionReasonField />
    </Dialog>
  );
}
