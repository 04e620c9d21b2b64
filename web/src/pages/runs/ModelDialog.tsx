import { useState } from 'react';
import { cloud, useAction, useSession } from '../../api';
import { Checkbox, Dialog, Form, SelectField, TextField } from '../../components';
import { useFields } from '../../lib/useFields';
import { newKey } from './api';

const providers = [
  ['openai', 'OpenAI'],
  ['anthropic', 'Anthropic'],
  ['gemini', 'Gemini'],
  ['azure', 'Azure OpenAI'],
  ['openrouter', 'OpenRouter'],
  ['ollama', 'Ollama'],
  ['vllm', 'vLLM'],
  ['', 'Another server'],
] as const;

export const apiNames: Record<string, string> = { chat: 'Chat Completions', responses: 'Responses', messages: 'Messages', gemini: 'Gemini' };

const imageChoices = [
  ['', 'Default'],
  ['yes', 'Yes'],
  ['no', 'No'],
] as const;

const initial = {
  name: '',
  provider: 'openai',
  model: '',
  key: '',
  url: '',
  api: '',
  keyHeader: '',
  context: '',
  output: '',
  images: '',
  budget: '',
};

/** Adds a model. The server fills empty fields from the provider's preset. */
export function ModelDialog({ taken, onClose }: { taken: string[]; onClose: () => void }) {
  const { tenant } = useSession();
  const [form, bind] = useFields(initial);
  const [allowProviderTools, setAllowProviderTools] = useState(false);
  const { name, provider } = form;
  const save = useAction(
    () =>
      cloud.PUT('/api/v1/tenants/{tenant}/models/{name}', {
        params: { path: { tenant, name }, header: newKey() },
        body: {
          provider,
          ...(provider ? { url: form.url.trim() } : { baseUrl: form.url.trim() }),
          model: form.model.trim(),
          key: form.key.trim(),
          api: form.api,
          keyHeader: form.keyHeader,
          contextSize: Number(form.context),
          outputLimit: Number(form.output),
          imageInput: form.images ? form.images === 'yes' : undefined,
          tokenBudget: Number(form.budget),
          allowProviderTools,
        },
      }),
    { inline: true, done: `Saved ${name}`, onSuccess: onClose },
  );
  const needsUrl = provider === '' || provider === 'azure';
  return (
    <Dialog wide title="Add a model" onClose={onClose}>
      <Form submit={taken.includes(name) ? 'Replace model' : 'Add model'} action={save} onSubmit={() => save.mutate()} onCancel={onClose}>
        <div className="fields">
          <TextField label="Name" required {...bind('name')} />
          <SelectField label="Provider" options={providers} {...bind('provider')} />
          <TextField label="Model ID" required {...bind('model')} />
        </div>
        <TextField
          label="Key"
          type="password"
          autoComplete="new-password"
          hint="It is stored encrypted and never enters a sandbox."
          {...bind('key')}
        />
        <TextField
          label="Base URL"
          type="url"
          required={needsUrl}
          placeholder={needsUrl ? undefined : 'The provider’s'}
          hint="The part before /chat/completions, /responses or /messages."
          {...bind('url')}
        />
        <div className="fields">
          <SelectField
            label="API"
            required={!provider}
            options={[['', provider ? 'Default' : 'Choose'], ...Object.entries(apiNames)]}
            {...bind('api')}
          />
          <TextField label="Key header" placeholder="Default" {...bind('keyHeader')} />
          <SelectField label="Image input" options={imageChoices} {...bind('images')} />
          <TextField label="Context size" type="number" min={1024} placeholder="Default" {...bind('context')} />
          <TextField label="Output limit" type="number" min={16} placeholder="Default" {...bind('output')} />
          <TextField label="Token budget of a run" type="number" min={1} placeholder="No limit" {...bind('budget')} />
        </div>
        <Checkbox
          label="Let runs without internet access have the provider search the web, run tools and fetch URLs"
          checked={allowProviderTools}
          onChange={setAllowProviderTools}
        />
      </Form>
    </Dialog>
  );
}
