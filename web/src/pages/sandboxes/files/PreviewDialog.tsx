import { useQuery } from '@tanstack/react-query';
import { Async, Dialog, Empty, Icon } from '../../../components';
import { formatBytes } from '../../../lib/format';
import { downloadUrl, preview, previewBytes, visibleName, type Entry } from './files';

export function PreviewDialog({ sandboxId, path, entry, onClose }: { sandboxId: string; path: string; entry: Entry; onClose: () => void }) {
  const query = useQuery({
    queryKey: ['file', sandboxId, path],
    queryFn: ({ signal }) => preview(sandboxId, path, signal),
    refetchInterval: false,
    refetchOnWindowFocus: false,
    gcTime: 0,
  });
  return (
    <Dialog title={visibleName(entry.name)} wide onClose={onClose}>
      <Async query={query}>
        {({ text }) =>
          text ? (
            <pre className="file-preview" role="region" aria-label="File contents" tabIndex={0}>
              {text}
            </pre>
          ) : (
            <Empty icon="file" title={text === '' ? 'This file is empty' : 'This is not a text file'} />
          )
        }
      </Async>
      <div className="row between">
        <span className="muted">
          {query.data?.truncated && query.data.text && `The first ${formatBytes(previewBytes)} of `}
          {formatBytes(entry.size_bytes)}
        </span>
        <a className="button" href={downloadUrl(sandboxId, path, entry)} download>
          <Icon name="download" />
          Download
        </a>
      </div>
    </Dialog>
  );
}
