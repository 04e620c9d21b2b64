import math
import pickle
import socket
from urllib.parse import urlsplit

import httpx
import pytest
from support import IMAGE, Relay, unique

from paddock_sandbox import CapacityError, Client, ConflictError, InvalidError, NotFoundError, Sandbox, UnavailableError
from paddock_sandbox.models import NamedVolumeMount, NetworkConfig


def test_settings_and_names(client: Client) -> None:
    name, policy = unique(), NetworkConfig(allow_internet_access=False, allow_out=["192.0.2.1/32"])
    with client.create(
        image=IMAGE, wait=600, name=name, cpu=0.5, memory="128Mi", disk="256Mi", shm="16Mi", timeout=900, on_timeout="pause",
        env={"A": "1"}, labels={"case": name}, network=policy, cwd="/bin", user="guest", command="echo started >/tmp/start; sleep 1000",
    ) as box:  # fmt: skip
        info = box.refresh()
        assert (info.milli_cpu, info.mem_bytes, info.disk_bytes, info.shm_bytes) == (500, 128 << 20, 256 << 20, 16 << 20)
        assert (info.timeout, info.on_timeout, info.cube_network_config) == (900, "pause", policy)
        assert info.envd_access_token and info.envd_access_token not in repr(info)
        assert box.run("until [ -s /tmp/start ]; do sleep 0.05; done; echo $A $PWD $(id -u)", timeout=60).stdout == "1 /bin 1000\n"
        with client.create(image=IMAGE, name=name, reuse=True) as reused:
            assert reused.name == name
        assert client.get(name).id == reused.id == box.id
        for named, wrong in ("cpu must be a number", {"cpu": "500m"}), ("mem", {"memory": 512}):
            with pytest.raises(InvalidError, match=named):
                client.create(image=IMAGE, **wrong)
        with pytest.raises(ConflictError, match="already_exists"):
            client.create(image=IMAGE, name=name)
        assert [found.id for found in client.sandboxes(labels={"case": name})] == [box.id]

        box.update(network=NetworkConfig(allow_out=["192.0.2.2/32"]), labels={})
        box.set_timeout(math.inf)
        box.resize(memory="256Mi")
        assert box.info.cube_network_config and box.info.cube_network_config.allow_out == ["192.0.2.2/32"]
        assert (box.info.timeout, box.info.mem_bytes, "case" in box.info.labels) == (-1, 256 << 20, False)
    box.delete()
    with pytest.raises(NotFoundError):
        box.run("id")
    types = [event.type for event in client.events(subject=box.id, types=["sandbox"])]
    assert types[-1] == "sandbox.terminated"
    assert [event.type for event in client.events(subject=box.id, after=next(client.events(subject=box.id)).cursor)] == types[1:]


def test_saved_state(client: Client) -> None:
    with client.create(image=IMAGE, wait=600) as box:
        box.write("/state", "before")
        snapshot = box.snapshot(name="before")
        box.write("/state", "after")
        box.pause()
        assert box.info.status == "PAUSED"
        with pytest.raises(ConflictError):
            box.run("id")
        box.resume()
        with box.clone()[0] as copy:
            assert copy.read("/state") == b"after"
        box.rollback(snapshot)
        assert box.read("/state") == b"before"
        assert [s.name for s in client.snapshots(sandbox_id=box.id)] == ["before"]
        template = box.commit().wait()
    for made in (client.create(snapshot=snapshot), client.create(template)):
        with made:
            assert made.read("/state") == b"before"
    client.delete_snapshot(snapshot)
    client.delete_template(template)


def test_a_command_wakes_an_idle_sandbox(client: Client) -> None:
    with client.create(image=IMAGE, wait=600, idle_pause=0.1) as box:
        next(client.events(subject=box.id, types=["sandbox.paused"], follow=True))
        assert box.run("echo awake").stdout == "awake\n"


def test_a_volume_outlives_its_sandbox(client: Client) -> None:
    volume = client.create_volume(unique(), "16Mi")
    for expected in ("x\n", "x\nx\n"):
        with client.create(image=IMAGE, wait=600, volumes=[NamedVolumeMount(name=volume.name, path="/data")]) as box:
            assert box.run("echo x >>/data/file; cat /data/file").stdout == expected
    assert {v.name: v.size_bytes for v in client.volumes()}[volume.name] == 16 << 20
    client.delete_volume(volume.name)
    assert volume.name not in [v.name for v in client.volumes()]


def test_ports(client: Client, relay: Relay) -> None:
    with client.create(image=IMAGE, wait=600, ports=[8000]) as box, httpx.Client(trust_env=False, timeout=60) as web:
        box.write("/www/index.html", page := "page" * 500_000)
        assert box.spawn(["httpd", "-f", "-p", "8000"], cwd="/www") > 0
        box.run("until nc 127.0.0.1 8000; do sleep 0.05; done", timeout=60)
        with box.forward(8000) as forward:
            assert web.get(f"http://127.0.0.1:{forward.port}/").text == page
        with pytest.raises(httpx.ConnectError):
            web.get(f"http://127.0.0.1:{forward.port}/")
        relay.cut_once(b"pagepage")
        with Client(relay.address).get(box.id).forward(8000) as forward, socket.create_connection(("127.0.0.1", forward.port)) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with pytest.raises(ConnectionResetError):
                connection.makefile("rb").read()
        url = urlsplit(box.url(8000))
        assert web.get(f"http://127.0.0.1:{url.port}/", headers={"Host": url.netloc}).text == page
        assert web.get(f"http://127.0.0.1:{url.port}/", headers={"Host": url.netloc.replace("8000", "8001", 1)}).status_code == 403
        box.url(8001)
        assert client.get(box.id).info.exposed_ports == [8000, 8001]


def test_errors_have_a_type_a_code_and_a_remedy(client: Client, box: Sandbox) -> None:
    with pytest.raises(NotFoundError) as failed:
        client.create("missing")
    error = pickle.loads(pickle.dumps(failed.value))
    assert (type(error), error.code, error.retryable) == (NotFoundError, "template_not_found", False)
    assert error.remedy and error.remedy in str(error)
    with pytest.raises(CapacityError):
        client.create(box.info.template_id, cpu=500)
    with pytest.raises(InvalidError):
        client.create()
    with pytest.raises(InvalidError):
        client.create(image=IMAGE, memory="much")


def test_a_lost_response_creates_one_sandbox_or_none(client: Client, box: Sandbox, relay: Relay) -> None:
    labels = {"case": unique()}
    relay.cut_once(b"sandbox_id")
    with Client(relay.address).create(image=IMAGE, labels=labels) as made:
        assert [found.id for found in client.sandboxes(labels=labels)] == [made.id]
    impatient = Client(relay.address, retry_time=0)
    relay.cut_once(b"sandbox_id")
    with pytest.raises(UnavailableError):
        impatient.create(image=IMAGE, labels=labels)
    assert (client.sandboxes(labels=labels), relay.cuts) == ([], 2)


def test_a_recording_is_one_option(client: Client) -> None:
    volume, fetch = client.create_volume(unique(), "16Mi").name, "busybox wget -qO- --post-data=x http://mirror.test/audit"
    with client.create(image=IMAGE, wait=600, record=f"{volume}:task", live=["model.test"]) as box:
        assert "403" in box.run(fetch).stderr
    with client.create(image=IMAGE, replay=f"{volume}:task") as box:
        assert "403" in box.run(fetch).stderr
        (mount,) = box.info.named_volumes
        assert mount.version and mount.downloads and mount.downloads.task == "task"
    with client.create(image=IMAGE, replay=f"{volume}@{mount.version}", network=NetworkConfig(allow_out=["other.test"])) as box:
        assert "bad address" in box.run(fetch).stderr
    for wrong in {"record": "a", "replay": "a"}, {"live": ["model.test"]}, {"record": "a@version"}, {"replay": "a:"}:
        with pytest.raises(InvalidError):
            client.create(image=IMAGE, **wrong)
    client.delete_volume(volume)
