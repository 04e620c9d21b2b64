import { useEffect, useId, useRef, type ComponentProps, type ReactNode } from 'react';
import { Button } from './Button';
import { Icon } from './Icon';
import { ErrorBox } from './States';

interface FormProps {
  /** The label of the submit button. */
  submit: string;
  onSubmit: () => void;
  onCancel?: () => void;
  /** The result of useAction, whose progress and error the form shows. */
  action?: { isPending: boolean; error: unknown };
  danger?: boolean;
  disabled?: boolean;
  children: ReactNode;
}

export function Form({ submit, onSubmit, onCancel, action, danger, disabled, children }: FormProps) {
  const buttons = useRef<HTMLDivElement>(null);
  const error = action?.error;
  useEffect(() => {
    if (error != null) buttons.current?.scrollIntoView({ block: 'nearest' }); // the error is just above them
  }, [error]);
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        event.stopPropagation();
        if (!action?.isPending) onSubmit();
      }}
    >
      {children}
      {action?.error != null && <ErrorBox error={action.error} />}
      <div ref={buttons} className="row end">
        {onCancel && <Button onClick={onCancel}>Cancel</Button>}
        <Button type="submit" variant={danger ? 'danger' : 'primary'} busy={action?.isPending} disabled={disabled}>
          {submit}
        </Button>
      </div>
    </form>
  );
}

interface Labelled {
  label: string;
  hint?: ReactNode;
  /** For a filter in a toolbar, whose purpose is clear without the label. */
  hideLabel?: boolean;
}

type Control<Tag extends 'input' | 'textarea' | 'select'> = Labelled &
  Omit<ComponentProps<Tag>, 'value' | 'onChange'> & { value: string; onChange: (value: string) => void };

function Field({ label, hint, hideLabel, children }: Labelled & { children: (ids: { id: string; 'aria-describedby'?: string }) => ReactNode }) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id} className={hideLabel ? 'visually-hidden' : undefined}>
        {label}
      </label>
      {children({ id, 'aria-describedby': hint ? `${id}hint` : undefined })}
      {hint && (
        <span id={`${id}hint`} className="muted small">
          {hint}
        </span>
      )}
    </div>
  );
}

export function TextField({ label, hint, hideLabel, onChange, ...rest }: Control<'input'>) {
  return (
    <Field {...{ label, hint, hideLabel }}>
      {(ids) => <input autoComplete="off" spellCheck={false} {...ids} {...rest} onChange={(event) => onChange(event.target.value)} />}
    </Field>
  );
}

export function TextArea({ label, hint, hideLabel, onChange, ...rest }: Control<'textarea'>) {
  return (
    <Field {...{ label, hint, hideLabel }}>
      {(ids) => <textarea rows={4} spellCheck={false} {...ids} {...rest} onChange={(event) => onChange(event.target.value)} />}
    </Field>
  );
}

export function SelectField({
  label,
  hint,
  hideLabel,
  onChange,
  options,
  ...rest
}: Control<'select'> & { options: readonly (readonly [value: string, label: string])[] }) {
  return (
    <Field {...{ label, hint, hideLabel }}>
      {(ids) => (
        <select {...ids} {...rest} onChange={(event) => onChange(event.target.value)}>
          {options.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

export function Checkbox({
  label,
  checked,
  disabled,
  onChange,
}: {
  label: ReactNode;
  checked: boolean;
  disabled?: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label className="checkbox">
      <input type="checkbox" checked={checked} disabled={disabled} onChange={(event) => onChange(event.target.checked)} />
      <span>{label}</span>
    </label>
  );
}

/** The search box of a list. Pass its value through useDebounced before you query with it. */
export function SearchField({
  label,
  placeholder = label,
  value,
  onChange,
}: {
  label: string;
  placeholder?: string;
  value: string;
  onChange: (value: string) => void;
}) {
  return (
    <div className="search-field">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={placeholder}
        spellCheck={false}
        value={value}
        onChange={(event) => onChange(event.target.value)}
      />
    </div>
  );
}
