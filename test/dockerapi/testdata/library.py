"""Calls `paddock docker` through Docker's Python library, as harnesses do."""

import io
import os
import socket
import tarfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import docker

IMAGE = os.environ["IMAGE"]
client = docker.from_env(timeout=120)


class Library(unittest.TestCase):
    def setUp(self) -> None:
        self.box = client.containers.create(IMAGE, "tail -f /dev/null", name="sweb.eval.a__b-1.run", user="root", detach=True, cap_add=["SYS_ADMIN"])
        self.addCleanup(self.box.remove, force=True)
        self.box.start()

    def test_errors_have_their_types(self) -> None:
        self.assertRaises(docker.errors.ImageNotFound, client.images.get, "absent/image:1")
        self.assertRaises(docker.errors.NotFound, client.images.pull, os.environ["REGISTRY"] + "/absent:1")
        self.assertRaises(docker.errors.NotFound, client.containers.get, "absent")
        self.assertRaises(docker.errors.NotFound, self.box.put_archive, "/absent", bytes(1024))
        with self.assertRaises(docker.errors.APIError) as raised:
            client.containers.create(IMAGE, name=self.box.name)
        self.assertEqual(raised.exception.status_code, 409)

    def test_lists(self) -> None:
        self.assertIn(self.box.id, [c.id for c in client.containers.list(all=True)])
        self.assertIn([IMAGE], [image.tags for image in client.images.list(all=True)])
        self.assertEqual(self.box.image.tags, [IMAGE])

    def test_run(self) -> None:
        out = client.containers.run(IMAGE, ["sh", "-c", "echo $A; printf b"], environment={"A": "a"}, remove=True, mem_limit="300m", nano_cpus=10**8)
        self.assertEqual(out, b"a\nb")

    def test_large_output_is_whole(self) -> None:
        line = "x" * 99
        for size, remove in (600_000, True), (12_000_000, True), (12_000_000, False):
            out = client.containers.run(IMAGE, ["sh", "-c", f"yes {line} | head -c {size}"], remove=remove, name="loud")
            self.assertTrue(out == f"{line}\n".encode() * (size // 100), f"{len(out)} of {size} bytes arrived")
        client.containers.get("loud").remove()

    def test_clients_that_leave_give_up_their_places(self) -> None:
        for _ in range(300):
            attached = client.api.attach_socket(self.box.id, {"stdout": 1, "stream": 1})
            attached._sock.shutdown(socket.SHUT_RDWR)
            attached._sock.close()
        self.assertEqual(self.box.logs(), b"")

    def test_standard_fields(self) -> None:
        info = client.info()
        self.assertGreater(min(info["Images"], info["NCPU"], info["MemTotal"]), 0)
        self.assertEqual((info["ExperimentalBuild"], self.box.attrs["HostConfig"]["LogConfig"]["Config"]), (False, {}))

    def test_build_and_commit(self) -> None:
        built, log = client.images.build(fileobj=io.BytesIO(f"FROM {IMAGE}\r\nRUN echo made | tee /made\r\n".encode("utf-8-sig")), tag="py/built")
        self.assertEqual(built.tags, ["py/built:latest"])
        self.assertIn("made", "".join(part.get("stream", "") for part in log))
        self.assertEqual(client.containers.run(built, "cat /made", remove=True), b"made\n")
        self.assertRaises(docker.errors.BuildError, client.images.build, fileobj=io.BytesIO(b"FROM py/built\nRUN false"))
        committed = self.box.commit("py/committed", "1", conf={"Cmd": ["echo", "new"]})
        self.assertEqual(client.containers.run(committed, remove=True), b"new\n")
        for image in built, committed:
            image.remove()

    def test_archives(self) -> None:
        for mode in ("w", "w:gz"):
            data = io.BytesIO()
            with tarfile.open(fileobj=data, mode=mode) as archive:
                entry = tarfile.TarInfo("eval.sh")
                entry.size = len(mode)
                archive.addfile(entry, io.BytesIO(mode.encode()))
            self.assertTrue(self.box.put_archive("/", data.getvalue()))
            chunks, stat = self.box.get_archive("/eval.sh")
            self.assertEqual((stat["name"], stat["size"]), ("eval.sh", len(mode)))
            with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
                self.assertEqual(archive.getnames(), ["eval.sh"])
            self.assertEqual(self.box.exec_run("cat /eval.sh").output, mode.encode())

    def test_short_commands_lose_nothing(self) -> None:
        def run(n: int) -> None:
            self.assertEqual(tuple(self.box.exec_run(["sh", "-c", f"echo {n}; exit {n % 100}"])), (n % 100, b"%d\n" % n))

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(run, range(200)))

    def test_streams_stay_apart(self) -> None:
        self.assertEqual(self.box.exec_run(["sh", "-c", "echo a; echo b >&2"], demux=True).output, (b"a\n", b"b\n"))
        self.assertEqual(self.box.exec_run(["sh", "-c", "echo a; echo b >&2"], stdout=False).output, b"b\n")

    def test_a_marker_follows_the_output_before_it(self) -> None:
        # SWE-bench grades the standard output that lies between two markers on standard error.
        want = b"".join(b"%d\n" % n for n in range(1, 50001)) + b"END\n"
        for _ in range(30):
            out = self.box.exec_run(["sh", "-c", "seq 50000; echo END >&2"]).output
            self.assertEqual((out.find(b"END"), len(out)), (want.find(b"END"), len(want)))

    def test_the_pid_ends_a_command(self) -> None:
        exec_id = client.api.exec_create(self.box.id, "sleep 1000")["Id"]
        reader = threading.Thread(target=list, args=[client.api.exec_start(exec_id, stream=True)])
        reader.start()
        running = client.api.exec_inspect(exec_id)
        self.assertEqual((running["Running"], running["ExitCode"]), (True, None))
        self.box.exec_run(f"kill -TERM {running['Pid']}", detach=True)
        reader.join()
        self.assertEqual(client.api.exec_inspect(exec_id)["ExitCode"], 143)


unittest.main()
