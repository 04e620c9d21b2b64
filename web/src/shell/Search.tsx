import { queryOptions, useQuery } from '@tanstack/react-query';
import { useEffect, useId, useRef, useState, type KeyboardEvent, type RefObject } from 'react';
import { Link, useLocation } from 'wouter';
import { queryClient, useSession } from '../api';
import { Badge, ErrorBox, Icon } from '../components';
import { useDebounced } from '../lib/hooks';
import { listSearches, lookUp } from './lookup';

function useSlashToFocus(input: RefObject<HTMLInputElement | null>) {
  useEffect(() => {
    const listener = (event: globalThis.KeyboardEvent) => {
      const typing = event.target instanceof Element && event.target.closest('input:not([type=checkbox]), textarea, select, dialog');
      if (event.key !== '/' || typing || event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener('keydown', listener);
    return () => removeEventListener('keydown', listener);
  }, [input]);
}

/** Finds the page of any ID or name. */
export function Search() {
  const session = useSession();
  const [, navigate] = useLocation();
  const input = useRef<HTMLInputElement>(null);
  const listId = useId();
  const [typed, setTyped] = useState('');
  const [focused, setFocused] = useState(false);
  const [active, setActive] = useState(0);
  useSlashToFocus(input);

  const text = typed.trim();
  const settled = useDebounced(text, 150) === text;
  const lookup = queryOptions({ queryKey: ['lookup', text], queryFn: ({ signal }) => lookUp(text, session, signal), gcTime: 0 });
  const open = focused && text !== '';
  const { data: matches, error } = useQuery({ ...lookup, enabled: open && settled, refetchInterval: false });
  const options = matches ? [...matches, ...listSearches(text)] : [];

  const reset = () => {
    setTyped('');
    setActive(0);
    input.current?.blur();
  };

  // Enter may come before the matches, as it does right after a paste.
  const choose = async () => {
    const found = matches ?? (await queryClient.fetchQuery(lookup).catch(() => undefined)); // the list shows the error
    const chosen = matches ? options[active] : found?.[0];
    if (!chosen || input.current?.value.trim() !== text) return;
    reset();
    navigate(chosen.href);
  };

  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step && options.length > 0) setActive((active + step + options.length) % options.length);
    else if (event.key === 'Enter' && text) void choose();
    else if (event.key === 'Escape') reset();
    else return;
    event.preventDefault();
  };

  return (
    <div className="search search-field" role="search">
      <Icon name="search" />
      <input
        ref={input}
        type="text"
        role="combobox"
        aria-label="Find by ID or name"
        aria-expanded={open}
        aria-controls={listId}
        aria-activedescendant={open && options[active] ? listId + active : undefined}
        placeholder="Paste any ID or name"
        autoComplete="off"
        spellCheck={false}
        maxLength={200}
        value={typed}
        onChange={(event) => {
          setTyped(event.target.value);
          setActive(0);
        }}
        onKeyDown={onKeyDown}
        onFocus={() => setFocused(true)}
        onBlur={() => setFocused(false)}
      />
      <kbd aria-hidden="true">/</kbd>
      {/* Pressing the mouse must leave the focus in the field, or the list would close before the click. */}
      <div className="search-results" role="presentation" hidden={!open} onMouseDown={(event) => event.preventDefault()}>
        {error && <ErrorBox error={error} />}
        {!error && !matches?.length && (
          <p className="muted" role="status">
            {matches ? 'Nothing has exactly this ID or name.' : 'Searching…'}
          </p>
        )}
        <div id={listId} role="listbox" aria-label="Matches">
          {options.map(({ kind, text, href }, index) => (
            <Link key={href + text} id={listId + index} href={href} role="option" aria-selected={index === active} tabIndex={-1} onClick={reset}>
              <span className="grow truncate">{text}</span>
              <Badge>{kind}</Badge>
            </Link>
          ))}
        </div>
      </div>
    </div>
  );
}
