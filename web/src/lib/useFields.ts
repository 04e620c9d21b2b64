import { useState } from 'react';

/** Binds a text field: `<TextField {...bind('name')} />`. */
export type Bind<Name extends string> = (name: Name) => { value: string; onChange: (value: string) => void };

/** The state of a form's text fields. */
export function useFields<Fields extends Record<keyof Fields, string>>(initial: Fields): [Fields, Bind<keyof Fields & string>] {
  const [fields, setFields] = useState(initial);
  return [fields, (name) => ({ value: fields[name], onChange: (value) => setFields((before) => ({ ...before, [name]: value })) })];
}
