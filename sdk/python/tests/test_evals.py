"""What the backends for Harbor and Inspect share. test/harnesses runs the backends themselves, and Compose."""

import asyncio
import json
import os
from pathlib import Path

import pytest
from support import IMAGE

from paddock_sandbox import AsyncClient, BuildError, CapacityError, CommandTimeoutError, InvalidError
from paddock_sandbox._evals import logins, plain, single, templates
from paddock_sandbox._evals.container import Exec, NotStartedError
from paddock_sandbox._evals.lease import Size, policy
from paddock_sandbox._evals.once import once
from paddock_sandbox._evals.project import Project, parse
from paddock_sandbox._evals.tree import Tree

SMALL = Size(0.5, 128, 64)


@pytest.mark.anyio
async def test_an_environment_is_built_once(tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY tool /\n")
    (tmp_path / ".dockerignore").write_text("ignored\n")
    (tmp_path / "tool").write_text("one")

    async def provide() -> str:
        return await templates.of_dockerfile(templates.Dockerfile(Tree(tmp_path, lambda path: path.name == "logs")), memory="128Mi", disk="64Mi")

    (first,) = set(await asyncio.gather(provide(), provide(), provide()))
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/run.eval").write_text("written meanwhile")
    (tmp_path / "ignored").write_text("two")
    assert await provide() == first
    (tmp_path / "tool").chmod(0o755)
    assert await provide() != first


@pytest.mark.anyio
async def test_waiters_share_an_attempt_until_the_last_one_leaves() -> None:
    began, proceed, ended = asyncio.Event(), asyncio.Event(), []

    async def make(client: AsyncClient) -> str:
        began.set()
        try:
            await proceed.wait()
            raise BuildError("build_step_failed", "a step has failed")
        finally:
            ended.append(proceed.is_set())

    for leaving in 3, 1:
        began.clear()
        waiters = [asyncio.create_task(once("eval-test-shared", make)) for _ in range(3)]
        await began.wait()
        for waiter in waiters[:leaving]:
            waiter.cancel()
        await asyncio.wait(waiters[:leaving])
        if leaving == 1:
            proceed.set()
    assert [type(result) for result in await asyncio.gather(*waiters[1:], return_exceptions=True)] == [BuildError, BuildError]
    assert ended == [False, True]
    await asyncio.gather(*(once("eval-test-shared", make, source=source) for source in "aba"), return_exceptions=True)
    assert len(ended) == 4


@pytest.mark.anyio
@pytest.mark.parametrize(("fits_alone", "code"), [(True, "disk_full"), (True, "template_cache_full"), (False, "disk_full")])
async def test_builds_without_room_take_turns(fits_alone: bool, code: str) -> None:
    running, all_began = set[int](), asyncio.Event()

    async def provide(task: int) -> str:
        async def make(client: AsyncClient) -> str:
            running.add(task)
            try:
                if len(running) == 3:
                    all_began.set()
                elif all_began.is_set() and len(running) == 1 and fits_alone:
                    return "template"
                await all_began.wait()
                raise BuildError(code, "there is no room")
            finally:
                running.discard(task)

        return await once(f"eval-test-{fits_alone}-{len(code)}-{task}".lower(), make)

    results = await asyncio.gather(*map(provide, range(3)), return_exceptions=True)
    assert [type(result) for result in results] == [str if fits_alone else BuildError] * 3


@pytest.mark.anyio
async def test_a_single_container_behaves_as_under_docker(tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text(f'FROM {IMAGE}\nENTRYPOINT ["sh", "-c", "mkfifo /tmp/f; echo $WHO $0 >/tmp/f"]\nCMD ["replaced"]\n')
    async with AsyncClient() as client:
        source = templates.Dockerfile(Tree(tmp_path))
        lease, main = await single.start(client, source, SMALL, args=["argument"], env={"WHO": "task"}, network=policy(), labels={})
        try:
            heard: list[str] = []

            async def listen(text: str, stream: str) -> None:
                heard.append(text)

            script = "until [ -p /tmp/f ]; do :; done; cat /tmp/f -; pwd"
            result = await main.run(Exec(["sh", "-c", script], stdin="é\n", timeout=60), 100, listen)
            assert result.stdout == "".join(heard) == "task argument\né\n/\n"
            with pytest.raises(CommandTimeoutError):
                await main.run(Exec(["sleep", "600"], timeout=0.1), 100, listen)
            found = []
            for command in Exec(["missing"]), Exec(["id"], cwd="/missing"), Exec(["/etc/passwd"]), Exec(["id"], user="missing"):
                with pytest.raises(NotStartedError) as raised:
                    await main.run(command, 100)
                found.append((raised.value.status, raised.value.denied, raised.value.unknown_user))
            assert found == [(127, False, False), (127, False, False), (126, True, False), (126, False, True)]

            greedy = Exec(["busybox", "dd", "if=/dev/zero", "of=/dev/null", "bs=400M", "count=1"])
            assert (await main.run(greedy, 100)).exit_code == 137
            with pytest.raises(CapacityError, match="ran out of memory"):
                await single.Single(lease.box, own_limit=False).run(Exec(["id"]), 100)  # after the kill
        finally:
            await lease.end()
        assert (await lease.box.refresh()).status in ("TERMINATING", "TERMINATED")


def recognize(service: str, **variables: str) -> plain.Plain | None:
    text = f"services:\n  default: {{image: app, {service}}}\n"
    return plain.recognize(Project(None, [text], variables), parse(text))


def test_a_simple_service_needs_no_docker() -> None:
    settings = """command: sh -c 'echo $$A', init: true, x-local: true, network_mode: none, cpus: '0.5', mem_limit: 1.5gb, shm_size: 1g,
        environment: ['A=${A:-empty}', 'B=${B-unset}', 'C=$C.$D', D, E]"""
    env = {"A": "empty", "B": "", "C": ".d", "D": "d"}
    assert recognize(settings, A="", B="", D="d") == plain.Plain(
        "default", "app", Size(0.5, 1536), ["sh", "-c", "echo $A"], env, None, "1024Mi", False
    )


@pytest.mark.parametrize(
    "service",
    [
        "volumes: [./data:/data]",
        "user: nobody",
        "network_mode: host",
        "environment: {A: yes}",
        "environment: {A: '${A:?needed}'}",
        "mem_limit: much",
        "deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}",
    ],
)
def test_other_services_are_left_to_compose(service: str) -> None:
    assert recognize(service) is None


@pytest.mark.parametrize("text", ["services: [", "[]1", "text", "services: [a]", "services: {a: b}"])
def test_a_broken_compose_file(text: str) -> None:
    with pytest.raises(InvalidError, match="Compose file"):
        parse(text)


def test_only_named_variables_leave_and_only_some_rebuild(monkeypatch: pytest.MonkeyPatch) -> None:
    text = """services:
      a: {image: "app:${TAG}", environment: [KEY, "LITERAL=$$ESCAPED"], ports: !reset []}
      b: {build: {args: {ARGUMENT: }}}"""
    for name in "TAG", "KEY", "LITERAL", "ESCAPED", "ARGUMENT", "UNRELATED":
        monkeypatch.setenv(name, "1")
    first = Project(None, [text], {"OF_TASK": "1"})
    assert set(first.environment) == {"TAG", "KEY", "ARGUMENT", "OF_TASK"}
    rebuilt = {name for name in first.environment if Project(None, [text], {name: "2"}).images() != first.images()}
    assert rebuilt == {"TAG", "ARGUMENT"}


def test_included_files_decide_the_images(tmp_path: Path) -> None:
    def images(tree: Tree) -> object:
        return Project(tree, ["include: [more.yaml]\nservices: {a: {image: app}}"], {}).images()

    (tmp_path / "more.yaml").write_text("services: {}")
    before = images(of_one_run := Tree(tmp_path))
    (tmp_path / "more.yaml").write_text("services: {b: {image: other}}")
    assert images(Tree(tmp_path)) != before
    assert images(of_one_run) == before


def test_logins_are_those_of_the_images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    helper = tmp_path / "docker-credential-test"
    helper.write_text("""#!/bin/sh\necho "{\\"Username\\": \\"helper\\", \\"Secret\\": \\"$(cat)\\"}"\n""")
    helper.chmod(0o755)
    auths = {"https://index.docker.io/v1/": {"auth": "aHViOmE6Yg=="}, "unused.example": {"auth": "YTpi"}}
    (tmp_path / "config.json").write_text(json.dumps({"auths": auths, "credHelpers": {"cloud.example:5000": "test"}}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    images = logins.base_images("ARG R=cloud.example:5000\nFROM --platform=x ${R}/a AS one\nfrom one\nFROM team/b\nFROM open.example/c")
    assert logins.find(images) == {"cloud.example:5000": ("helper", "cloud.example:5000"), "docker.io": ("hub", "a:b")}
    (tmp_path / "config.json").write_text('{"auths": {"docker.io": {"auth": "secret')
    with pytest.raises(InvalidError, match="cannot read the logins") as raised:
        logins.find(images)
    assert "secret" not in str(raised.value)
