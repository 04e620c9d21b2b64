import { body, master, type Master } from '../../../api';
import { parsePairs, parsePorts } from '../../../lib/parse';
import { credentials, noCredentials } from '../RegistryFields';
import { uploadContext, type Context } from './context';

export const blankForm = {
  image: '',
  dockerfile: '',
  target: '',
  args: '',
  noCache: '',
  alias: '',
  command: '',
  cpu: '',
  memory: '',
  disk: '',
  ports: '',
  internet: '',
  ...noCredentials,
};

export type BuildForm = typeof blankForm;

const given = (text: string) => text.trim() || undefined;

function settings(form: BuildForm) {
  return {
    alias: given(form.alias),
    writable_layer_size: given(form.disk),
    exposed_ports: given(form.ports) ? parsePorts(form.ports) : undefined,
    container_overrides: {
      command: given(form.command) ? ['/bin/sh', '-c', form.command] : undefined,
      resources: { cpu: given(form.cpu), mem: given(form.memory) },
    },
    cube_network_config: form.internet ? { allowInternetAccess: true } : undefined,
    ...credentials(form),
  };
}

export async function buildFromImage(form: BuildForm): Promise<Master['JobAnswer']> {
  return body(master.POST('/cube/template/from-image', { body: { source_image_ref: form.image.trim(), ...settings(form) } }));
}

export async function buildFromDockerfile(form: BuildForm, context?: Context): Promise<Master['JobAnswer']> {
  const request = settings(form); // a mistake in the form is reported before the upload
  const build = {
    dockerfile: form.dockerfile,
    target: given(form.target),
    args: parsePairs(form.args, 'Build arguments'),
    no_cache: form.noCache !== '',
  };
  const uploads = context && [await uploadContext(context)];
  return body(master.POST('/cube/template/build', { body: { ...request, build: { ...build, context: uploads } } }));
}
