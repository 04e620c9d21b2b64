import asyncio
import os
from pathlib import Path

import pytest
from support import Relay, unique

from paddock_sandbox import AsyncClient, Client, NotFoundError


def test_a_run_across_lost_connections(relay: Relay, tmp_path: Path) -> None:
    client, prompt = Client(relay.address), f"say {unique()}"
    relay.cut_once(b"threadState")
    run = client.start_run(prompt, repository=os.environ["TEST_REPOSITORY"], template="base", keep_open=True, check="test -s new.txt")
    assert [other.id for other in client.runs() if other.info.prompt == prompt] == [run.id]
    run.send("write new.txt hello")
    relay.cut_once(b"turnEnded")
    entries = []
    for entry in run.follow():
        entries.append(entry)
        if entry.kind == "turnEnded" and sum(e.kind == "turnEnded" for e in entries) == 2:
            run.end()
    assert ([entry.seq for entry in entries], relay.cuts) == (list(range(1, len(entries) + 1)), 2)
    info = client.get_run(run.id).wait()
    assert info.status == "completed" and info.check_result and info.check_result.state == "passed"
    assert [file.path for file in run.diff().files] == ["new.txt"]
    run.download_bundle(tmp_path / "bundle")
    assert (tmp_path / "bundle").read_bytes().startswith(b"# v2 git bundle")
    with pytest.raises(NotFoundError):
        client.get_run("01a2b1a1-294e-762b-8aa9-8748385f32e9")


@pytest.mark.anyio
async def test_a_cancelled_start_cancels_the_run() -> None:
    async with AsyncClient() as client:
        prompt = f"say {unique()}\nhang"
        task = asyncio.create_task(client.start_run(prompt, repository=os.environ["TEST_REPOSITORY"], template="base"))
        asyncio.get_running_loop().call_soon(task.cancel)
        with pytest.raises(asyncio.CancelledError):
            await task
        assert [(await run.wait()).status async for run in client.runs() if run.info.prompt == prompt] == ["cancelled"]
