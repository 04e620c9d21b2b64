"""The cluster's host has one fake card, whose device a process can open."""

import asyncio

import pytest
from support import IMAGE

from paddock_sandbox import AsyncClient, CapacityError, Client, InvalidError
from paddock_sandbox._evals import plain, single
from paddock_sandbox._evals.container import Exec
from paddock_sandbox._evals.gpus import GPUs
from paddock_sandbox._evals.lease import Size, connect, policy
from paddock_sandbox._evals.outages import WatchedTransport, gpu_report
from paddock_sandbox._evals.project import Project


def cards_of(service: str) -> GPUs | None:
    found = plain.recognize(Project(None, [f"services:\n  default: {{image: app, {service}}}\n"], {}))
    assert found
    return found.size.gpus


def test_the_cards_of_a_compose_service(monkeypatch: pytest.MonkeyPatch) -> None:
    reserved = "deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 2, capabilities: [gpu], options: {type: H100|H200}}]}}}"
    assert cards_of(reserved) == GPUs(2, ["H100", "H200"], shared=False)
    assert cards_of("cpus: 1") is None
    monkeypatch.setenv("PADDOCK_EVAL_SHARE_GPUS", "1")
    assert cards_of("gpus: all") == cards_of("runtime: nvidia") == GPUs(1, [], shared=True)


@pytest.mark.parametrize("asked", ["device_ids: ['0']", "driver: amd", "capabilities: [tpu]", "count: 0.5", "options: {a: b}"])
def test_cards_that_a_service_cannot_have(asked: str) -> None:
    with pytest.raises(InvalidError, match="service default"):
        cards_of(f"gpus: [{{{asked}}}]")


def test_a_fraction_of_a_card_is_refused(client: Client) -> None:
    with pytest.raises(InvalidError, match="whole cards"):
        client.create(image=IMAGE, gpu=0.5)  # type: ignore[arg-type]


@pytest.mark.anyio
async def test_a_wait_for_a_card_is_reported_and_not_counted() -> None:
    async with AsyncClient() as others, connect() as client:
        transport = client._http
        assert isinstance(transport, WatchedTransport)
        size = Size(0.5, 128, 64, gpus=GPUs(1, ["H100"], shared=True))
        lease, container = await single.start(client, IMAGE, size, args=["sleep", "infinity"], env={}, network=policy(), labels={})
        try:
            transport.check_timeout()
            async with await others.create(image=IMAGE, gpu=1, wait=600) as holder:  # It starts when the trial is idle.
                assert holder.info.gpus == 1
                own = asyncio.create_task(lease.box.run("cat /dev/null </dev/nvidia0", timeout=2))
                trial = asyncio.create_task(container.run(Exec(["sh", "-c", ": </dev/nvidia0"], "/", timeout=2), 1000))
                while transport.gpu_wait < 8 and not own.done() and not trial.done():  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
            assert (await own).gpu_wait >= 7
            assert (await trial).exit_code == 0
            assert gpu_report(lease.box)["gpu_wait_seconds"] >= 8
            with pytest.raises(CapacityError, match="waited for a GPU"):
                transport.check_timeout()
        finally:
            await lease.end()
