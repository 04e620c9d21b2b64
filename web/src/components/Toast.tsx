import { createStore, useStore } from '../lib/store';
import { Button } from './Button';
import { Icon } from './Icon';
import { ErrorBox } from './States';

type Content = { message: string } | { error: unknown };

const toasts = createStore<(Content & { id: number })[]>([]);
let lastId = 0;

const dismiss = (id: number) => toasts.set(toasts.get().filter((each) => each.id !== id));

function show(content: Content): number {
  toasts.set([...toasts.get().slice(-2), { ...content, id: ++lastId }]);
  return lastId;
}

/** Reports a success for a few seconds. */
export function toast(message: string) {
  const id = show({ message });
  setTimeout(() => dismiss(id), 4000);
}

/** Reports a failure until the user dismisses it. */
export function toastError(error: unknown) {
  show({ error });
}

export const clearToasts = () => toasts.set([]);

export function ToastHost() {
  return (
    <div className="toasts" role="region" aria-label="Notifications" aria-live="polite">
      {useStore(toasts).map((each) =>
        'error' in each ? (
          <div key={each.id} className="toast failure">
            <ErrorBox error={each.error} />
            <Button variant="ghost" small icon="close" aria-label="Dismiss" onClick={() => dismiss(each.id)} />
          </div>
        ) : (
          <div key={each.id} className="toast success">
            <Icon name="check" />
            {each.message}
          </div>
        ),
      )}
    </div>
  );
}
