import { useEffect, useState, useSyncExternalStore } from 'react';
import { navigate, useSearch } from 'wouter/use-browser-location';
import { connected } from '../api/http';
import { createStore, useStore } from './store';

/** State that lives in the query string, so that links and reloads keep it. */
export function useParam(name: string, fallback = ''): [string, (value: string) => void] {
  const params = new URLSearchParams(useSearch());
  const set = (value: string) => {
    const next = new URL(location.href);
    if (value === fallback) next.searchParams.delete(name);
    else next.searchParams.set(name, value);
    navigate(next, { replace: true });
  };
  return [params.get(name) ?? fallback, set];
}

export function useDebounced<T>(value: T, ms = 200): T {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), ms);
    return () => clearTimeout(timer);
  }, [value, ms]);
  return settled;
}

const now = createStore(Date.now());
setInterval(() => document.hidden || now.set(Date.now()), 1000);

/** The time in milliseconds, updated every second. */
export const useNow = () => useStore(now);

export const useConnected = () => useStore(connected);

function onVisibility(listener: () => void) {
  document.addEventListener('visibilitychange', listener);
  return () => document.removeEventListener('visibilitychange', listener);
}

/** Whether the tab is visible. Hidden tabs close their streams, because all tabs share six connections. */
export const useVisible = () => useSyncExternalStore(onVisibility, () => !document.hidden);

export function useTitle(title: string) {
  useEffect(() => {
    document.title = `${title} · Paddock`;
  }, [title]);
}
