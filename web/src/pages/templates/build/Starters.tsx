import { Badge, Button, Card, LinkButton, Snippet } from '../../../components';
import { isUsable, templateHref, useTemplates } from '../template';

const starters = [
  { name: 'base', contents: 'Debian 13 with bash, git, curl, Python, Node and a user with sudo.' },
  { name: 'code-interpreter-v1', contents: 'All of base, with pandas, matplotlib and Jupyter kernels for the code interpreter SDKs.' },
  { name: 'desktop', contents: 'All of base, with Xfce and Chromium, for the desktop SDKs and the Screen tab.' },
  { name: 'docker', contents: 'All of base, with Docker, Buildx and Compose. A host must allow its capabilities.' },
];

/** The CLI builds the starters, because it downloads their packages: the server needs no route to a mirror. */
export function Starters({ onExtend }: { onExtend: (name: string) => void }) {
  const templates = useTemplates({ fresh: true }).data;
  return (
    <>
      <p className="muted">
        Starters are built from Debian's packages, without a registry. Run the command on a machine that can reach a Debian mirror. The build then
        appears under Templates.
      </p>
      {starters.map(({ name, contents }) => {
        const built = templates?.find((template) => template.alias === name && isUsable(template));
        return (
          <Card key={name} title={name} actions={built && <Badge tone="ok">Built</Badge>}>
            <p>{contents}</p>
            <Snippet text={`paddock tpl starter ${name}`} />
            {built && (
              <div className="row">
                <Button onClick={() => onExtend(name)}>Extend with a Dockerfile</Button>
                <LinkButton href={templateHref(built.template_id)}>View template</LinkButton>
              </div>
            )}
          </Card>
        );
      })}
    </>
  );
}
