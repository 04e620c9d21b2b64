import { hashKey, keepPreviousData, useQuery, type QueryKey } from '@tanstack/react-query';
import { useState, type ReactNode } from 'react';
import { formatNumber } from '../lib/format';
import { Button } from './Button';
import { Async } from './States';
import { Table, type TableProps } from './Table';

export interface Page<Row> {
  rows: Row[];
  /** The cursor of the next page, if there is one. */
  next?: string;
  total?: number;
}

export interface PageRequest {
  cursor: string | undefined;
  limit: number;
  signal: AbortSignal;
}

/** Loads and polls one page of a list. Put the filters in `key`: when it changes, the list returns to its first page. */
export function usePaged<Row>(key: QueryKey, load: (request: PageRequest) => Promise<Page<Row>>, limit = 50, { poll = true } = {}) {
  const list = hashKey(key);
  const [position, setPosition] = useState({ list, cursors: [] as string[] });
  if (position.list !== list) setPosition({ list, cursors: [] });
  const cursors = position.list === list ? position.cursors : [];
  const cursor = cursors.at(-1);
  const query = useQuery({
    queryKey: [...key, { cursor, limit }],
    queryFn: ({ signal }) => load({ cursor, limit, signal }),
    placeholderData: keepPreviousData,
    ...(poll ? {} : { refetchInterval: false }),
  });
  const next = query.data?.next;
  return {
    query,
    offset: cursors.length * limit,
    previous: cursor === undefined ? undefined : () => setPosition({ list, cursors: cursors.slice(0, -1) }),
    next: next ? () => query.isPlaceholderData || setPosition({ list, cursors: [...cursors, next] }) : undefined,
  };
}

export type Paged<Row> = ReturnType<typeof usePaged<Row>>;

/** A list that the server pages, with its loading, empty and error states. */
export function PagedTable<Row>({ paged, empty, ...table }: Omit<TableProps<Row>, 'rows'> & { paged: Paged<Row>; empty: ReactNode }) {
  const { query, offset, previous, next } = paged;
  // While another filter loads, the rows are still those of the previous one, so they cannot be selected.
  const selection = table.selection && query.isPlaceholderData ? { ...table.selection, onChange: () => {} } : table.selection;
  return (
    <div className="card flush" aria-busy={query.isPlaceholderData}>
      <Async query={query} empty={empty} isEmpty={({ rows }) => rows.length === 0 && !previous && !next}>
        {({ rows, total }) => (
          <>
            <Table {...table} selection={selection} rows={rows} />
            <div className="pager">
              <span className="muted">
                {rows.length === 0 ? 'No rows on this page' : `${formatNumber(offset + 1)}–${formatNumber(offset + rows.length)}`}
                {rows.length > 0 && total !== undefined && ` of ${formatNumber(total)}`}
              </span>
              {(previous ?? next) && (
                <div className="row">
                  <Button small icon="left" aria-label="Previous page" disabled={!previous} onClick={previous} />
                  <Button small icon="right" aria-label="Next page" disabled={!next} onClick={next} />
                </div>
              )}
            </div>
          </>
        )}
      </Async>
    </div>
  );
}
