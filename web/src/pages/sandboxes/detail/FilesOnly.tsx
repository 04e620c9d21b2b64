import { Checkbox } from '../../../components';

/** Chooses whether a snapshot or a fork leaves out the memory. */
export function FilesOnly({ checked, onChange }: { checked: boolean; onChange: (checked: boolean) => void }) {
  return (
    <div>
      <Checkbox label="Files only" checked={checked} onChange={onChange} />
      <p className="muted small">
        {checked
          ? 'The start command runs again on the saved files.'
          : 'Running programs are saved too, if the driver can, with any secrets in their memory.'}
      </p>
    </div>
  );
}
