/** Keeps the rows of a list in place while the user points at them, so that a click hits the intended row. */

export interface StableRows<T> {
  rows: T[];
  /** New rows that are not shown yet. */
  hidden: number;
}

/** The same rows as before, with their latest data. */
export function keepInPlace<T extends { id: string }>(shown: T[], latest: T[]): StableRows<T> {
  const latestById = new Map(latest.map((row) => [row.id, row]));
  const shownIds = new Set(shown.map((row) => row.id));
  return {
    rows: shown.map((row) => latestById.get(row.id) ?? row),
    hidden: latest.filter((row) => !shownIds.has(row.id)).length,
  };
}
