import { useId, useLayoutEffect, useRef, type ReactNode } from 'react';
import { createStore, useStore } from '../lib/store';
import { Button } from './Button';
import { Form } from './Form';

/** A modal dialog that is open while it is mounted. */
export function Dialog({ title, wide, onClose, children }: { title: string; wide?: boolean; onClose: () => void; children: ReactNode }) {
  const ref = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => dialog?.close(); // returns the focus to where it was
  }, []);
  // The close button comes last, so that the first field or Cancel gets the focus.
  return (
    <dialog
      ref={ref}
      className={wide ? 'wide' : undefined}
      aria-labelledby={titleId}
      onClose={(event) => event.target === ref.current && !ref.current.open && onClose()}
    >
      <h2 id={titleId}>{title}</h2>
      <div className="stack">{children}</div>
      <Button variant="ghost" small icon="close" aria-label="Close" onClick={onClose} />
    </dialog>
  );
}

interface Question {
  title: string;
  body?: ReactNode;
  /** The verb on the button, such as "Delete". */
  action: string;
  /** Whether the action is destructive. By default it is. */
  danger?: boolean;
}

const pending = createStore<(Question & { resolve: (confirmed: boolean) => void }) | undefined>(undefined);

function respond(confirmed: boolean) {
  pending.get()?.resolve(confirmed);
  pending.set(undefined);
}

export const cancelConfirm = () => respond(false);

/** Asks the user, and resolves to true if they confirm. */
export function confirmAction(question: Question): Promise<boolean> {
  cancelConfirm();
  return new Promise((resolve) => pending.set({ ...question, resolve }));
}

export function ConfirmHost() {
  const question = useStore(pending);
  if (!question) return null;
  return (
    <Dialog title={question.title} onClose={cancelConfirm}>
      <Form submit={question.action} danger={question.danger ?? true} onSubmit={() => respond(true)} onCancel={cancelConfirm}>
        {question.body && <div>{question.body}</div>}
      </Form>
    </Dialog>
  );
}
