import { useRef, useState } from 'react';
import { useAction } from '../../../api';
import { Button, confirmAction, toast } from '../../../components';
import { plural } from '../../../lib/format';
import { existing, joinPath, upload, visibleName } from './files';

export function UploadButton({ sandboxId, directory }: { sandboxId: string; directory: string }) {
  const input = useRef<HTMLInputElement>(null);
  const [progress, setProgress] = useState('');
  const action = useAction(async (files: File[]) => {
    setProgress('');
    const replaced = await existing(sandboxId, directory, files);
    const names = replaced.map((file) => visibleName(file.name)).join(', ');
    if (
      replaced.length > 0 &&
      !(await confirmAction({
        title: `Replace ${plural(replaced.length, 'file')}?`,
        action: 'Replace',
        body: `This directory already has ${names}.`,
      }))
    )
      return;
    for (const [index, file] of files.entries()) {
      if (files.length > 1) setProgress(` ${index + 1} of ${files.length}`);
      await upload(sandboxId, joinPath(directory, file.name), file);
    }
    toast(`Uploaded ${plural(files.length, 'file')}`);
  });
  return (
    <>
      <Button icon="upload" busy={action.isPending} onClick={() => input.current?.click()}>
        {action.isPending ? `Uploading${progress}` : 'Upload'}
      </Button>
      <input
        ref={input}
        type="file"
        multiple
        hidden
        onChange={({ target }) => {
          const files = [...(target.files ?? [])];
          target.value = ''; // or choosing the same file again would not be a change
          if (files.length > 0) action.mutate(files);
        }}
      />
    </>
  );
}
