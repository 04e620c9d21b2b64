import { body, faultOf, master } from '../../../api';
import { Button, Dialog, Form, Id, Table, toast, type Column } from '../../../components';
import { formatNumber, plural } from '../../../lib/format';
import { useFields } from '../../../lib/useFields';
import { deleteSandbox, pauseSandbox, resumeSandbox, sandboxHref } from '../sandbox';
import { TimeoutFields, timeoutForm, timeoutRequest, type TimeoutForm } from '../TimeoutFields';
import { useBulkRun, type BulkProgress } from './useBulkRun';

const setTimeoutOf = (id: string, form: TimeoutForm) =>
  body(master.POST('/cube/sandbox/timeout', { body: { sandbox_id: id, ...timeoutRequest(form) } }));

const operations = {
  pause: {
    title: 'Pause',
    submit: 'Pause',
    done: 'Paused',
    run: pauseSandbox,
    effect: 'They stop running, and keep their state on disk until you resume them.',
  },
  resume: { title: 'Resume', submit: 'Resume', done: 'Resumed', run: resumeSandbox, effect: 'Each needs capacity on the host that stores it.' },
  timeout: {
    title: 'Set the timeout of',
    submit: 'Set timeout',
    done: 'Updated',
    run: setTimeoutOf,
    effect: 'These settings replace their own, and the timeout starts now.',
  },
  delete: {
    title: 'Delete',
    submit: 'Delete',
    done: 'Deleted',
    run: deleteSandbox,
    effect: 'Their processes and files will be lost. Their snapshots and volumes remain.',
  },
};

export type BulkOperation = keyof typeof operations;

const sandboxes = (count: number) => plural(count, 'sandbox', 'sandboxes');
const maxFailuresShown = 100;

const failureColumns: Column<BulkProgress['failed'][number]>[] = [
  { header: 'Sandbox', cell: ({ id }) => <Id id={id} href={sandboxHref(id)} /> },
  {
    header: 'Error',
    cell: ({ error }) => {
      const { message, remedy } = faultOf(error);
      return (
        <>
          <div>{message}</div>
          {remedy && <div className="muted small">Remedy: {remedy}</div>}
        </>
      );
    },
  },
];

function Outcome({ progress: { total, succeeded, failed, running } }: { progress: BulkProgress }) {
  const finished = succeeded.length + failed.length;
  return (
    <>
      <progress aria-label="Progress" value={finished} max={total} />
      <p role="status">
        {formatNumber(succeeded.length)} of {formatNumber(total)} succeeded
        {failed.length > 0 && `, ${formatNumber(failed.length)} failed`}
        {!running && finished < total && `, ${formatNumber(total - finished)} not attempted`}.{!running && ' The others stay selected.'}
      </p>
      {failed.length > 0 && (
        <div className="card flush">
          <Table label="Failures" columns={failureColumns} rows={failed.slice(0, maxFailuresShown)} rowKey={({ id }) => id} />
        </div>
      )}
      {failed.length > maxFailuresShown && <p className="muted">Only the first {maxFailuresShown} failures are shown.</p>}
    </>
  );
}

interface BulkDialogProps {
  operation: BulkOperation;
  ids: string[];
  onSucceeded: (ids: string[]) => void;
  onClose: () => void;
}

export function BulkDialog({ operation, ids, onSucceeded, onClose }: BulkDialogProps) {
  const { title, submit, done, run, effect } = operations[operation];
  const [timeout, bind] = useFields(timeoutForm());
  const { progress, start, stop } = useBulkRun();
  const begin = async () => {
    const { succeeded } = await start(ids, (id) => run(id, timeout));
    onSucceeded(succeeded);
    if (succeeded.length < ids.length) return;
    toast(`${done} ${sandboxes(ids.length)}`);
    onClose();
  };
  return (
    <Dialog title={`${title} ${sandboxes(ids.length)}`} wide={Boolean(progress?.failed.length)} onClose={onClose}>
      {progress ? (
        <>
          <Outcome progress={progress} />
          <div className="row end">
            <Button onClick={progress.running ? stop : onClose}>{progress.running ? 'Stop' : 'Done'}</Button>
          </div>
        </>
      ) : (
        <Form submit={submit} danger={operation === 'delete'} onSubmit={() => void begin()} onCancel={onClose}>
          <p>{effect}</p>
          {operation === 'timeout' && <TimeoutFields bind={bind} />}
        </Form>
      )}
    </Dialog>
  );
}
