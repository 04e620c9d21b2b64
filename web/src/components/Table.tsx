import type { ReactNode } from 'react';

export interface Column<Row> {
  header: string;
  cell: (row: Row) => ReactNode;
  /** For numbers and row actions. */
  align?: 'right';
  /** Hidden in a narrow window. */
  optional?: boolean;
  /** Only screen readers get the header, as for row actions. */
  hideHeader?: boolean;
}

export interface Selection {
  selected: ReadonlySet<string>;
  onChange: (selected: Set<string>) => void;
}

export interface TableProps<Row> {
  label: string;
  columns: Column<Row>[];
  rows: readonly Row[];
  rowKey: (row: Row) => string;
  /** Adds a checkbox to each row. The set holds row keys, and may span pages. */
  selection?: Selection;
}

function Select({ label, keys, selection }: { label: string; keys: string[]; selection: Selection }) {
  const count = keys.filter((key) => selection.selected.has(key)).length;
  const all = count > 0 && count === keys.length;
  const toggle = () =>
    selection.onChange(new Set(all ? [...selection.selected].filter((key) => !keys.includes(key)) : [...selection.selected, ...keys]));
  return (
    <input
      type="checkbox"
      aria-label={label}
      checked={all}
      onChange={toggle}
      ref={(input) => {
        if (input) input.indeterminate = count > 0 && !all;
      }}
    />
  );
}

export function Table<Row>({ label, columns, rows, rowKey, selection }: TableProps<Row>) {
  const classes = ({ align, optional }: Column<Row>) => [align, optional && 'optional'].filter(Boolean).join(' ') || undefined;
  return (
    <div className="table" role="region" aria-label={`${label} table`} tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {selection && (
              <th scope="col" className="select">
                <Select label="Select all on this page" keys={rows.map(rowKey)} selection={selection} />
              </th>
            )}
            {columns.map((column) => (
              <th key={column.header} scope="col" className={classes(column)}>
                {column.hideHeader ? <span className="visually-hidden">{column.header}</span> : column.header}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => {
            const key = rowKey(row);
            return (
              <tr key={key} className={selection?.selected.has(key) ? 'selected' : undefined}>
                {selection && (
                  <td className="select">
                    <Select label={`Select ${key}`} keys={[key]} selection={selection} />
                  </td>
                )}
                {columns.map((column) => (
                  <td key={column.header} className={classes(column)}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}
