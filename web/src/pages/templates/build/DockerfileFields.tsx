import { useRef } from 'react';
import { Button, Checkbox, TextArea, TextField, toastError } from '../../../components';
import { formatBytes, plural } from '../../../lib/format';
import type { Bind } from '../../../lib/useFields';
import { readContext, type Context } from './context';
import type { BuildForm } from './request';

interface Props {
  bind: Bind<keyof BuildForm>;
  context?: Context;
  onContext: (context?: Context) => void;
}

function summary({ name, files, ignored }: Context): string {
  const size = formatBytes(files.reduce((sum, file) => sum + file.content.size, 0));
  return `${name}: ${plural(files.length, 'file')}, ${size}${ignored > 0 ? ` (${ignored} ignored)` : ''}`;
}

export function DockerfileFields({ bind, context, onContext }: Props) {
  const input = useRef<HTMLInputElement>(null);
  const noCache = bind('noCache');
  const choose = async (files: File[]) => {
    const chosen = await readContext(files);
    onContext(chosen);
    if (chosen.dockerfile !== undefined) bind('dockerfile').onChange(chosen.dockerfile);
  };
  return (
    <>
      <TextArea
        label="Dockerfile"
        className="mono"
        required
        rows={10}
        wrap="off"
        placeholder={'FROM python:3.13-slim\nRUN pip install requests'}
        hint="FROM can name an image or one of your templates."
        {...bind('dockerfile')}
      />
      <div className="stack tight">
        <div className="row">
          <Button icon="folder" onClick={() => input.current?.click()}>
            Choose a directory
          </Button>
          <span role="status" className="wrap">
            {context && summary(context)}
          </span>
          {context && <Button variant="ghost" small icon="close" aria-label="Remove the directory" onClick={() => onContext(undefined)} />}
        </div>
        <p className="muted small">
          Needed for COPY and ADD. Everything that .dockerignore does not exclude is uploaded. Browsers omit modes, links and empty directories, so
          every file gets mode 755; <code>paddock tpl build</code> preserves them.
        </p>
        <input
          ref={input}
          type="file"
          hidden
          {...{ webkitdirectory: '' }}
          onChange={({ target }) => {
            const files = [...(target.files ?? [])];
            target.value = ''; // or choosing the same directory again would not be a change
            if (files.length > 0) choose(files).catch(toastError);
          }}
        />
      </div>
      <details>
        <summary>Build options</summary>
        <div className="stack details-body">
          <TextField label="Target stage" placeholder="The last stage" {...bind('target')} />
          <TextArea
            label="Build arguments"
            className="mono"
            rows={2}
            hint="One NAME=VALUE on each line. They are stored with the build, so do not use them for secrets."
            {...bind('args')}
          />
          <Checkbox
            label="Run every step, without the cache"
            checked={noCache.value !== ''}
            onChange={(checked) => noCache.onChange(checked ? 'yes' : '')}
          />
        </div>
      </details>
    </>
  );
}
