"""Rewords the server's advice, which is written for the `paddock` command, for a Python program."""

import re

# A command that is not listed stays as it is, because only the `paddock` command can do that job.
_COMMANDS = {
    "run --repo": "start_run(repository=...)",
    "run --resume": "start_run(resume=...)",
    "run --resume RUN": "start_run(resume=...)",
    "run diff RUN": "Run.diff()",
    "run fetch": "Run.download_bundle()",
    "run list": "runs()",
    "run logs": "Run.follow()",
    "sandbox create --image": "create(image=...)",
    "sandbox create --wait 10m": "create(wait=600)",
    "sandbox exec --detach": "spawn()",
    "sandbox info": "refresh()",
    "sandbox list": "sandboxes()",
    "sandbox list --all": "sandboxes(states=...)",
    "sandbox logs": "logs()",
    "sandbox pause --durable": "pause(durable=True)",
    "sandbox resize": "resize()",
    "sandbox resume": "resume()",
    "sandbox update --port": "update(ports=...)",
    "snapshot delete": "delete_snapshot()",
    "snapshot list": "snapshots()",
    "tpl list": "templates()",
    "volume create": "create_volume()",
    "volume delete": "delete_volume()",
    "volume list": "volumes()",
}

_FLAGS = {
    **{name: f"{name.replace('-', '_')}=" for name in ("agent", "check", "cpu", "credential", "disk", "image", "max-cpu", "max-memory")},
    **{name: f"{name}=" for name in ("memory", "model", "name", "ref", "registry", "resume", "setup", "target", "template", "timeout", "wait")},
    "allow-confidential": "RunPublish(allow_confidential=True)",
    "allow-internet-access": "NetworkConfig(allow_internet_access=True)",
    "allow-out": "NetworkConfig(allow_out=...)",
    "api-key": "api_key=",
    "build-allow-out": "build_network=",
    "durable": "durable=True",
    "inject": "NetworkConfig(inject=...)",
    "no-setup": "RunSetup(disabled=True)",
    "pr": "publish=",
    "setup-allow-out": "RunSetup(network=...)",
    "setup-internet": "NetworkConfig(allow_internet_access=True)",
    "memory=false": "memory=False",
    "port": "ports=",
    "registry-username and --registry-password-stdin": "registry_auth=",
    "repo": "repository=",
    "reuse": "reuse=True",
    "secret": "secrets=",
    "timeout (timeout_ms in the API)": "timeout=",
    "writable-layer-size": "disk=",
}

_flag_names = "|".join(map(re.escape, sorted(_FLAGS, key=len, reverse=True)))
_ADVICE = re.compile(rf"`(?:paddock )?(?P<command>[^`]*)`|(?<![\w-])--(?P<flag>{_flag_names})(?![\w=-])(?: [A-Z_]{{3,}}\b)?")


def for_python(advice: str) -> str:
    def replace(match: re.Match[str]) -> str:
        python = _FLAGS[match["flag"]] if match["flag"] else _COMMANDS.get(match["command"])
        return f"`{python}`" if python else match[0]

    return _ADVICE.sub(replace, advice.replace("needs --as-tenant", "needs that tenant's key"))
