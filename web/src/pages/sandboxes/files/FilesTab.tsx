import { useState } from 'react';
import { Link } from 'wouter';
import { Button, Empty, Icon, PagedTable, RelativeTime, usePaged, type Column } from '../../../components';
import { formatBytes } from '../../../lib/format';
import { useParam } from '../../../lib/hooks';
import { sandboxHref } from '../sandbox';
import { downloadUrl, joinPath, listDirectory, visibleName, type Entry } from './files';
import { PreviewDialog } from './PreviewDialog';
import { UploadButton } from './UploadButton';

const directoryHref = (sandboxId: string, path: string) => `${sandboxHref(sandboxId, 'files')}?path=${encodeURIComponent(path)}`;

function Path({ sandboxId, parts }: { sandboxId: string; parts: string[] }) {
  return (
    <nav className="file-path grow" aria-label="Directory">
      {['/', ...parts].map((part, depth) => (
        <Link
          key={depth}
          href={directoryHref(sandboxId, `/${parts.slice(0, depth).join('/')}`)}
          aria-label={depth === 0 ? 'Root directory' : undefined}
          aria-current={depth === parts.length ? 'location' : undefined}
        >
          {depth === 0 ? <Icon name="folder" /> : visibleName(part)}
        </Link>
      ))}
    </nav>
  );
}

function Name({ sandboxId, path, entry, onPreview }: { sandboxId: string; path: string; entry: Entry; onPreview: () => void }) {
  const name = visibleName(entry.name);
  return (
    <span className="file-name">
      <Icon name={entry.type === 'directory' ? 'folder' : 'file'} />
      {entry.type === 'directory' && <Link href={directoryHref(sandboxId, path)}>{name}</Link>}
      {entry.type === 'file' && (
        <button type="button" onClick={onPreview}>
          {name}
        </button>
      )}
      {entry.type === 'other' && <span>{name}</span>}
      {entry.link_target && <span className="muted">→ {visibleName(entry.link_target)}</span>}
    </span>
  );
}

function Directory({ sandboxId, parts }: { sandboxId: string; parts: string[] }) {
  const directory = `/${parts.join('/')}`;
  const [previewed, setPreviewed] = useState<Entry>();
  // Not polled: each listing is audited, and counts as activity of the sandbox.
  const paged = usePaged(
    ['directory', sandboxId, directory],
    async ({ signal, ...page }) => {
      const { data, next } = await listDirectory(sandboxId, directory, page, signal);
      return { rows: data.toSorted((a, b) => Number(b.type === 'directory') - Number(a.type === 'directory')), next };
    },
    200,
    { poll: false },
  );
  const pathOf = (entry: Entry) => joinPath(directory, entry.name);
  const columns: Column<Entry>[] = [
    { header: 'Name', cell: (entry) => <Name sandboxId={sandboxId} path={pathOf(entry)} entry={entry} onPreview={() => setPreviewed(entry)} /> },
    { header: 'Size', align: 'right', cell: (entry) => entry.type === 'file' && formatBytes(entry.size_bytes) },
    { header: 'Owner', optional: true, cell: (entry) => visibleName(entry.owner ?? '') },
    { header: 'Mode', optional: true, cell: (entry) => <code>{entry.mode}</code> },
    { header: 'Modified', optional: true, cell: (entry) => <RelativeTime at={entry.modified_at} /> },
    {
      header: 'Download',
      hideHeader: true,
      align: 'right',
      cell: (entry) =>
        entry.type !== 'other' && (
          <a
            className="button ghost small icon-only"
            href={downloadUrl(sandboxId, pathOf(entry), entry)}
            download
            title="Download"
            aria-label={`Download ${visibleName(entry.name)}`}
          >
            <Icon name="download" />
          </a>
        ),
    },
  ];
  return (
    <>
      <div className="toolbar">
        <Path sandboxId={sandboxId} parts={parts} />
        <Button busy={paged.query.isRefetching} onClick={() => void paged.query.refetch()}>
          Refresh
        </Button>
        <UploadButton sandboxId={sandboxId} directory={directory} />
      </div>
      <PagedTable
        label="Files"
        paged={paged}
        columns={columns}
        rowKey={(entry) => entry.name}
        empty={<Empty icon="folder" title="This directory is empty" />}
      />
      {previewed && <PreviewDialog sandboxId={sandboxId} path={pathOf(previewed)} entry={previewed} onClose={() => setPreviewed(undefined)} />}
    </>
  );
}

export function FilesTab({ sandboxId }: { sandboxId: string }) {
  const [path] = useParam('path', '/');
  // The key keeps one directory's entries from being shown under another's path.
  return <Directory key={path} sandboxId={sandboxId} parts={path.split('/').filter(Boolean)} />;
}
