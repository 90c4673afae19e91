/** Tables whose columns adapt to the width of the page. */
import type { ComponentChildren } from 'preact';
import { formatNumber } from '../lib/format/text';
import { Empty } from './loaded';

export interface Column<T> {
  name: string;
  /**
   * Classes. `number`: aligned right, with the column's name on narrow pages. `long`: a text, with a line of its own on narrow pages.
   * `wide`: only on wide pages. `whole`: without line breaks.
   */
  kind?: string;
  cell: (row: T) => ComponentChildren;
}

export interface RowGroup<T> {
  title?: ComponentChildren;
  rows: T[];
}

interface Props<T> {
  /** For screen readers. */
  caption: string;
  columns: Column<T>[];
  rows: T[] | RowGroup<T>[];
  keyOf: (row: T) => string | number;
  kind?: string;
  /** The text that takes the place of a table without rows. */
  empty?: string;
}

export function Table<T extends object>({ caption, columns, rows, keyOf, kind, empty }: Props<T>) {
  if (empty && !rows.length) return <Empty>{empty}</Empty>;
  const groups = isGrouped(rows) ? rows : [{ rows }];
  return (
    <table class={kind}>
      <caption class="hidden">{caption}</caption>
      <thead>
        <tr>
          {columns.map((column) => (
            <th key={keyOfColumn(column)} scope="col" class={column.kind}>
              {column.name}
            </th>
          ))}
        </tr>
      </thead>
      {groups.map(({ title, rows }, index) => (
        <tbody key={index}>
          {title && (
            <tr class="group">
              <th scope="rowgroup" colSpan={columns.length}>
                {title}
              </th>
            </tr>
          )}
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map((column) => (
                <td key={keyOfColumn(column)} class={column.kind} data-name={column.name}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      ))}
    </table>
  );
}

/** An attribute may have the name of another column. */
function keyOfColumn<T>({ kind, name }: Column<T>): string {
  return `${kind} ${name}`;
}

function isGrouped<T extends object>(rows: T[] | RowGroup<T>[]): rows is RowGroup<T>[] {
  return rows[0] !== undefined && 'rows' in rows[0];
}

/** A column with a number, and on narrow pages its name. */
export function numberColumn<T>(
  name: string,
  numberOf: (row: T) => string | number,
  kind = 'number',
): Column<T> {
  return { name, kind, cell: (row) => formatNumber(numberOf(row)) };
}

/** A column for the partition, if there is more than one. */
export function partitionColumn<T extends { partition: number }>(rows: T[]): Column<T>[] {
  if (rows.every((row) => row.partition === 1)) return [];
  return [{ name: 'Partition', kind: 'number faint', cell: (row) => row.partition }];
}
