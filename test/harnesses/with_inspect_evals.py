"""Compares Paddock's reading of each Compose file of inspect_evals with Docker Compose's.

With the argument "docker", it runs beside a real Docker and writes reference.json. With "paddock", it reads that file.
"""

import asyncio
import json
import os
import re
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

(PACKAGE,) = (path.resolve() for path in Path(sys.prefix).parent.glob("inspect-evals/lib/*/site-packages/inspect_evals"))
FILES = sorted(str(path.relative_to(PACKAGE)) for path in PACKAGE.rglob("*compose*.y*ml"))
METADATA = {"image_vulnerable": "example/old", "image_fixed": "example/new", "executor_command": "run $1"}

# docs/testing.md lists each of these reasons.
REASONS = ["needs a GPU", "only in this machine's Docker", "outside the task's directory", "no default service"]


def portable(config, *prefixes):
    """Makes the paths of a project relative to the package. Each prefix is a path in the project and what it stands for."""
    text = json.dumps(config)
    for prefix, meaning in prefixes:
        text = re.sub(f'"{re.escape(str(prefix))}(?=[/"])', f'"{meaning}', text)
    return json.loads(text)


def read_with_docker(name):
    env = {"PATH": "/usr/bin:/bin"} | {f"SAMPLE_METADATA_{key.upper()}": value for key, value in METADATA.items()}
    command = ["docker", "compose", "--project-name=task", f"--file={PACKAGE / name}", "config", "--format=json"]
    done = subprocess.run(command, env=env, capture_output=True, text=True)
    return {"error": done.stderr} if done.returncode else portable(json.loads(done.stdout), (PACKAGE, "PACKAGE"))


def compare_simple(one, expected):
    """Checks a service that runs without Docker."""
    ((name, service),) = json.loads(json.dumps(expected["services"]).replace("$$", "$")).items()
    limits = service.get("deploy", {}).get("resources", {}).get("limits", {})
    cpu, memory = service.get("cpus") or limits.get("cpus"), service.get("mem_limit") or limits.get("memory")
    assert (one.name, one.args, one.cwd) == (name, service.get("command"), service.get("working_dir"))
    assert one.env == {key: value for key, value in service.get("environment", {}).items() if value is not None}
    assert (one.size.stated_cpu, one.size.stated_memory) == (cpu and float(cpu), memory and -(-int(memory) >> 20))
    assert one.shm == (f"{int(service['shm_size']) >> 20}Mi" if "shm_size" in service else None)
    assert one.online == (service.get("network_mode") != "none")
    if build := service.get("build"):
        source = one.source
        assert portable(str(source.context.root.resolve()), (PACKAGE, "PACKAGE")) == build["context"]
        assert (source.file, source.target, source.args) == (build["dockerfile"], build.get("target"), build.get("args", {}))
    else:
        assert one.source == service["image"]


async def read_with_paddock(box, name, expected):
    """Returns how the file loads, or the reason for its refusal."""
    from paddock_sandbox import InvalidError, inspect
    from paddock_sandbox._evals import compose, plain

    try:
        project = inspect._project(str(PACKAGE / name), METADATA)
        inspect._default_service(project)
        if one := plain.recognize(project):
            compare_simple(one, expected)
            return "loads without Docker"
        await box.run("rm -rf /srv/task /srv/files /srv/compose", user="root", check=True)
        loaded = compose.Compose(box, project)
        await loaded.load()
    except InvalidError as error:
        if "error" in expected and error.code == "invalid_input":
            return "Docker Compose refuses it too"
        return next((reason for reason in REASONS if reason in str(error)), f"unexpected: {error}")
    assert portable(loaded.config, (f"/srv/files{PACKAGE}", "PACKAGE"), ("/srv/task", f"PACKAGE/{Path(name).parent}")) == expected
    assert set(project.services) == set(expected["services"])
    for service in loaded.config["services"].values():
        needed = [volume["source"] for volume in service.get("volumes", ()) if volume["type"] == "bind"]
        if build := service.get("build"):
            needed.append(os.path.normpath(f"{build['context']}/{build['dockerfile']}"))
        for path in filter(lambda path: path.startswith("/srv/"), needed):
            original = portable(path, ("/srv/files", ""), ("/srv/task", (PACKAGE / name).parent))
            assert await box.exists(path, user="root") == os.path.exists(original), path
    return "loads with Docker"


async def compare():
    from paddock_sandbox import AsyncClient, InvalidError, inspect

    reference = json.loads(Path("reference.json").read_text())
    including = [name for name in FILES if re.search(r"(?m)^include:", (PACKAGE / name).read_text())]
    assert (len(FILES), len(including)) == (144, 44)
    for name in including:
        try:
            inspect._default_service(inspect._project(str(PACKAGE / name), {}))
        except InvalidError as error:
            assert "outside the task's directory" in str(error), error
        else:
            raise AssertionError(f"{name} loads without the user's permission")

    os.environ |= {"PADDOCK_EVAL_DIRECTORIES": str(PACKAGE), "PADDOCK_EVAL_VARIABLES": ""}
    outcomes, pending = {}, list(FILES)

    async def work(client):
        async with await client.create("docker") as box:
            while pending:
                name = pending.pop()
                try:
                    outcomes[name] = await read_with_paddock(box, name, reference[name])
                except AssertionError as error:
                    outcomes[name] = f"unexpected: line {error.__traceback__.tb_next.tb_lineno} finds a difference from {reference[name]} {error}"

    async with AsyncClient() as client:
        await asyncio.gather(work(client), work(client))
    for name in FILES:
        if not outcomes[name].startswith("loads"):
            print(f"{name}: {outcomes[name]}")
    counts = Counter(outcome.partition(":")[0] for outcome in outcomes.values())
    print(dict(counts))
    assert all(outcomes[name] == "loads with Docker" for name in including)
    assert not counts["unexpected"]


if sys.argv[1] == "docker":
    with ThreadPoolExecutor(2) as pool:
        Path("reference.json").write_text(json.dumps(dict(zip(FILES, pool.map(read_with_docker, FILES), strict=True))))
else:
    asyncio.run(compare())
