/** Which rows of a list are selected. */

export interface Selection {
  ids: Set<string>;
  /** Whether the runs that match but are not shown are selected, too. */
  isAllMatching?: boolean;
  /** The row of the last click, where a range begins. */
  anchor?: string;
}

export const NO_SELECTION: Selection = { ids: new Set() };

export function isSelected({ ids, isAllMatching }: Selection, id: string): boolean {
  return isAllMatching || ids.has(id);
}

/** Selects a row, or clears it. With Shift, all rows from the anchor to this one follow it. */
export function toggled(
  selection: Selection,
  shown: string[],
  id: string,
  { shiftKey }: { shiftKey: boolean },
): Selection {
  const to = shown.indexOf(id);
  const anchor = shiftKey ? shown.indexOf(selection.anchor ?? id) : -1;
  const from = anchor < 0 ? to : anchor;
  const isInRange = (index: number) => index >= Math.min(from, to) && index <= Math.max(from, to);
  const ids = shown.filter((row, index) =>
    isInRange(index) ? !isSelected(selection, id) : isSelected(selection, row),
  );
  return { ids: new Set(ids), anchor: id };
}
