"""What the backends for Harbor and Inspect share. test/harnesses runs the backends themselves, and Compose."""

import asyncio
from pathlib import Path

import pytest
from support import IMAGE

from paddock_sandbox import AsyncClient, BuildError, CommandTimeoutError, PaddockError, UnavailableError
from paddock_sandbox._evals import once as once_module
from paddock_sandbox._evals import single, templates
from paddock_sandbox._evals.container import Exec, NotStartedError
from paddock_sandbox._evals.frozen import Frozen
from paddock_sandbox._evals.lease import Defaults, Size, policy
from paddock_sandbox._evals.once import Name, once
from paddock_sandbox._evals.record import Record
from paddock_sandbox._evals.service import DOCKER, Service, ServiceStoppedError
from paddock_sandbox._evals.tree import Tree

SMALL = Size(0.5, 128, 64)


@pytest.mark.anyio
async def test_an_environment_is_built_once(tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY tool /\n")
    (tmp_path / ".dockerignore").write_text("ignored\n")
    (tmp_path / "tool").write_text("one")

    async def provide(task: str = "publisher/First_Task", rebuild: bool = False) -> str:
        source = templates.Dockerfile(Tree(tmp_path, lambda path: path.name == "logs"))
        return await templates.of_dockerfile(source, memory="128Mi", disk="64Mi", task=task, rebuild=rebuild)

    (first,) = set(await asyncio.gather(provide(), provide(), provide()))
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/run.eval").write_text("written meanwhile")
    (tmp_path / "ignored").write_text("two")
    assert await provide() == await provide("another task with this environment") == first
    async with AsyncClient() as client:
        for task in "another", "publisher/First_Task":
            once_module._built.clear()  # A new process starts without this memory.
            assert first != await provide(task, rebuild=True) == await provide()
        assert (await client.template(first)).alias.endswith("-first-task")
    (tmp_path / "tool").chmod(0o755)
    assert await provide("é, and a name that is too long for an alias " * 2) != first


@pytest.mark.anyio
async def test_waiters_share_an_attempt_that_outlives_them_for_a_while(monkeypatch: pytest.MonkeyPatch) -> None:
    began, proceed, ended = asyncio.Event(), asyncio.Event(), []

    async def make(client: AsyncClient) -> str:
        began.set()
        try:
            await proceed.wait()
            raise BuildError("build_step_failed", "a step has failed")
        finally:
            ended.append(proceed.is_set())

    async def give_up() -> None:
        began.clear()
        waiter = asyncio.create_task(once(Name("eval-test-shared"), make))
        await began.wait()
        waiter.cancel()
        await asyncio.wait([waiter])

    with monkeypatch.context() as patch:
        patch.setattr(once_module, "_UNATTENDED", 0)
        await give_up()
        while not ended:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    await give_up()
    retries = asyncio.gather(*(once(Name("eval-test-shared"), make) for _ in range(2)), return_exceptions=True)
    await asyncio.sleep(0)
    proceed.set()
    assert [type(result) for result in await retries] == [BuildError, BuildError]
    assert ended == [False, True]
    await asyncio.gather(*(once(Name("eval-test-shared"), make, source=source) for source in "aba"), return_exceptions=True)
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

        return await once(Name(f"eval-test-{fits_alone}-{len(code)}-{task}".lower()), make)

    results = await asyncio.gather(*map(provide, range(3)), return_exceptions=True)
    assert [type(result) for result in results] == [str if fits_alone else BuildError] * 3


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("failure", "attempts"),
    [
        (BuildError("peer_unavailable", "job job-1 failed: template center at http://127.0.0.1:8090: peer_unavailable"), 2),
        (UnavailableError("peer_unavailable", "the server at http://127.0.0.1:8080 answered with status 404, and not as a Paddock master"), 1),
        (BuildError("build_stalled", "job job-1 failed: the builder was lost in phase PULLING, and the job cannot be restarted"), 1),
    ],
)
async def test_a_build_waits_only_for_a_template_center_that_is_down(failure: PaddockError, attempts: int) -> None:
    made = 0

    async def make(client: AsyncClient) -> str:
        nonlocal made
        made += 1
        raise failure if made == 1 else BuildError("build_step_failed", "a step has failed")

    with pytest.raises(PaddockError):
        await once(Name("eval-test-outage"), make)
    assert made == attempts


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
            await lease.incidents.read()
            assert lease.incidents.doubt(excuse_agent=False) is None  # The task has stated that limit.
        finally:
            await lease.end()
        assert (await lease.box.refresh()).status in ("TERMINATING", "TERMINATED")


@pytest.mark.anyio
@pytest.mark.parametrize("stated", [100, None])
async def test_a_full_disk_is_an_incident_unless_the_task_states_it(stated: int | None) -> None:
    size = Size(0.5, 256, stated, Defaults(disk=100))
    async with AsyncClient() as client:
        lease, main = await single.start(client, IMAGE, size, args=["sleep", "infinity"], env={}, network=policy(), labels={})
        try:
            await lease.incidents.follow(await main.run(Exec(["sh", "-c", "cat /dev/zero >/fits; rm /fits"], user="root"), 1000))
            assert [incident["kind"] for incident in lease.incidents.report()["incidents"]] == ([] if stated else ["disk_limit"])
        finally:
            await lease.end()


@pytest.mark.anyio
@pytest.mark.parametrize(("log", "expected"), [("started", ServiceStoppedError), ("dockerd exited with status 137; restarting it", UnavailableError)])
async def test_a_service_that_stopped_with_its_daemon_is_a_failure(log: str, expected: type[Exception]) -> None:
    """A script answers as Docker's client does for a stopped container."""
    script = '#!/bin/sh\n[ "$1" = version ] && exit\necho "Error response from daemon: container c is not running" >&2; exit 1'
    async with AsyncClient() as client, await client.create(image=IMAGE, wait=600, command=f"echo '{log}' >&2; sleep 600") as box:
        await box.write(DOCKER, script, user="root", mode=0o755)
        async for line in box.logs(follow=True):
            if line == log:
                break
        with pytest.raises(expected):
            await Service(box, "c").run(Exec(["id"]), 1000)


@pytest.mark.anyio
@pytest.mark.parametrize("failed", [False, True])
async def test_a_recording_waits_for_the_verdict(monkeypatch: pytest.MonkeyPatch, failed: bool) -> None:
    finished: list[tuple[Frozen, bool]] = []

    async def finish(frozen: Frozen, client: AsyncClient, complete: bool) -> None:
        finished.append((frozen, complete))

    monkeypatch.setattr(Frozen, "finish", finish)
    record, agent, verifier = Record(object()), Frozen.of("volume", None, (), "task"), Frozen.of("volume", None, (), "task.verifier1")
    assert agent
    assert verifier
    async with AsyncClient() as client:
        await record.finish_recording(client, agent, True)
        assert not finished
        record.judged = True
        if failed:
            record.fail(RuntimeError("the tests have failed after a miss"))
        await record.finish_recording(client, verifier, True)
    assert finished == [(agent, not failed), (verifier, not failed)]
