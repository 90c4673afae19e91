/** Which operations of a run were undone. The journal notes this for steps, and a child run shows it by its status. */
import type { JournalRow, RunSummary, Status } from '../../api/types';

/** The note with which the cluster records an undo. Stored texts never change. */
export function undoNote(undo: string, entry: number): string {
  return `${undo} took back entry ${entry}`;
}

/** The entries of the steps whose undo has completed, or was marked as completed by a person. */
export function undoneSteps(rows: JournalRow[]): Set<number> {
  const owed = new Map<number, string>();
  const entryByNote = new Map<string, number>();
  const undone = new Set<number>();
  for (const { intents, outcomes, note } of rows) {
    for (const intent of intents) {
      if (intent.kind !== 'step' || !intent.undo) continue;
      owed.set(intent.entry, intent.undo);
      entryByNote.set(undoNote(intent.undo, intent.entry), intent.entry);
    }
    // A step that a person marks as completed has an outcome in the same row, and an undo has none.
    if (!note || outcomes.length) continue;
    const entry = entryByNote.get(note) ?? markedByPerson(note, owed);
    if (entry === undefined) continue;
    owed.delete(entry);
    undone.add(entry);
  }
  return undone;
}

/** A person names the undo by the number of its step, or by its name if no other undo has that. */
function markedByPerson(note: string, owed: Map<number, string>): number | undefined {
  const isNamed = (name: string) => note.startsWith(`step ${name} was completed by `);
  return [...owed].findLast(([entry, undo]) => isNamed(`#${entry}`) || isNamed(undo))?.[0];
}

/** A child that has completed gets these statuses only by undoing its steps. It is `cancelled` after the last undo. */
export const STATUSES_OF_UNDO: Status[] = ['undoing', 'paused', 'quarantined', 'terminated', 'cancelled'];

/** The present status of each child run that had completed, and has begun to undo its steps since, by its entry. */
export function reopenedChildren(rows: JournalRow[], children: RunSummary[]): Map<number, Status> {
  // A child that is retried has a run for each attempt.
  const byId = new Map(
    children.flatMap((child) =>
      [child.id, child.id.replace(/\+try\d+$/, '')].map((id) => [id, child] as const),
    ),
  );
  const started = new Map<number, RunSummary | undefined>();
  const reopened = new Map<number, Status>();
  for (const { intents, outcomes, at } of rows) {
    for (const intent of intents)
      if (intent.kind === 'child' && !intent.detached) started.set(intent.entry, byId.get(intent.run_id));
    for (const { entry, kind } of outcomes) {
      const child = started.get(entry);
      // A child that has started later was restarted, and is not the one that has completed here.
      if (kind !== 'done' || !child || child.started > at) continue;
      if (STATUSES_OF_UNDO.includes(child.status)) reopened.set(entry, child.status);
    }
  }
  return reopened;
}

/** The entries of all steps and child runs that are undone completely. */
export function undoneEntries(rows: JournalRow[], reopened: Map<number, Status>): Set<number> {
  const children = [...reopened.keys()].filter((entry) => reopened.get(entry) === 'cancelled');
  return new Set([...undoneSteps(rows), ...children]);
}
