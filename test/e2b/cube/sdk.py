"""CubeSandbox's Python SDK against real sandboxes. The Go test's server responds with the length of the header X-Key."""

import json
import os
import tempfile
import time
import unittest
from pathlib import Path

import cubesandbox as cube
from cubesandbox import NEVER_TIMEOUT, ApiError, Sandbox, Template, Volume

ADDRESS, OTHER_ADDRESS, DOMAIN = os.environ["TEST_ADDRESS"], os.environ["TEST_OTHER_ADDRESS"], "api.example.test"
WITHOUT_GRANTS = cube.Config(api_key=os.environ["TEST_TENANT_KEY"])
YEAR = 365 * 24 * 3600


def run(box, command):
    return box.commands.run(command).stdout.strip()


def seconds_left(box):
    return box.get_info().end_at.timestamp() - time.time()


def reaches(box, address):
    return box.commands.run(f"timeout 5 bash -c ': </dev/tcp/{address}/8080'").exit_code == 0


def fetch(box):
    request = f"GET / HTTP/1.1\\r\\nHost: {DOMAIN}\\r\\nConnection: close\\r\\n\\r\\n"
    return run(box, f"printf '{request}' | openssl s_client -quiet -connect {DOMAIN}:443 2>&1")


def until(holds):
    deadline = time.monotonic() + 300
    while not holds():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.2)


class Sandboxes(unittest.TestCase):
    def test_health(self):
        self.assertEqual(Sandbox.health()["status"], "ok")

    def test_commands_files_and_terminals(self):
        with Sandbox.create(env_vars={"A": "b"}, metadata={"job": "7"}, network={"allow_public_traffic": False}) as box:
            result = box.commands.run("echo $A $(id -un); echo oops >&2; exit 3")
            self.assertEqual((result.stdout, result.stderr, result.exit_code), ("b root\n", "oops\n", 3))
            self.assertEqual(box.get_info().metadata, {"job": "7"})
            for listed in Sandbox.list(), Sandbox.list_v2():
                self.assertIn(box.sandbox_id, [s["sandboxID"] for s in listed])

            box.files.write("relative", "")
            self.assertTrue(box.files.exists("relative"))  # the SDK names no user here, and root for a write
            box.files.make_dir("/srv/d")
            with box.files.watch_dir("/srv/d") as events:
                box.files.write("/srv/d/a", "text")
                self.assertTrue(any(event.name == "a" for event in events))
            box.files.rename("/srv/d/a", "/srv/d/b")
            self.assertEqual([box.files.read(entry["path"]) for entry in box.files.list("/srv/d")], ["text"])
            box.files.remove("/srv/d/b")
            self.assertFalse(box.files.exists("/srv/d/b"))

            terminal = box.pty.create(cube.PtySize(rows=24, cols=80))
            terminal.send_stdin(b"stty size; exit 0\n")
            self.assertIn(b"24 80", b"".join(terminal))
        self.assertRaises(cube.SandboxNotFoundError, box.get_info)

    def test_timeouts(self):
        with Sandbox.create() as box:
            self.assertAlmostEqual(seconds_left(box), 300, delta=100)
            box.set_timeout(3000)
            box.pause()
            box.resume()
            self.assertAlmostEqual(seconds_left(box), 3000, delta=100)
            box.set_timeout(NEVER_TIMEOUT)
            self.assertGreater(seconds_left(Sandbox.connect(box.sandbox_id, 60)), YEAR)
        with Sandbox.create(timeout=NEVER_TIMEOUT) as box:
            self.assertGreater(seconds_left(box), YEAR)

    def test_use_postpones_the_timeout(self):
        with Sandbox.create(timeout=1000) as box:
            first = box.get_info().end_at
            until(lambda: run(box, "echo used") and box.get_info().end_at > first)

    def test_rollback_and_clone(self):
        with Sandbox.create(timeout=600) as box:
            box.files.write("/state", "first")
            snapshot = box.create_snapshot()
            box.files.write("/state", "second")
            self.assertEqual(box.rollback(snapshot.snapshot_id)["status"], "success")
            self.assertEqual(box.files.read("/state"), "first")
            with box.clone()[0] as copy:
                self.assertEqual(copy.files.read("/state"), "first")
            self.assertEqual(Sandbox.list_snapshots(sandbox_id=box.sandbox_id), ([snapshot], None))
            Sandbox.delete_snapshot(snapshot.snapshot_id)
            self.assertRaises(cube.TemplateNotFoundError, box.rollback, snapshot.snapshot_id)

    def test_distribution_scope(self):
        scope = [os.environ["TEST_HOST"]]
        Sandbox.create(distribution_scope=scope).kill()
        self.assertRaises(ApiError, Sandbox.create, distribution_scope=["no-such-host"])
        self.assertRaisesRegex(cube.CubeSandboxError, "grant", Sandbox.create, distribution_scope=scope, config=WITHOUT_GRANTS)


class IdleTime(unittest.TestCase):
    def test_an_idle_sandbox_pauses_and_wakes(self):
        with Sandbox.create(timeout=15, lifecycle={"on_timeout": "pause", "auto_resume": True}) as box:
            self.assertEqual(run(box, "sleep 20; echo done"), "done")
            until(lambda: box.get_info().state == "paused")
            self.assertEqual(run(box, "echo awake"), "awake")
            self.assertLess(seconds_left(box), 20)


class Network(unittest.TestCase):
    def test_deny_all(self):
        with Sandbox.create(timeout=600, metadata={"network-policy": "deny-all"}) as box:
            self.assertFalse(reaches(box, ADDRESS))
            with box.clone()[0] as copy:
                self.assertFalse(reaches(copy, ADDRESS))
            box.update_network()
            self.assertTrue(reaches(box, ADDRESS))
            box.update_network({"allow_internet_access": False})
            self.assertFalse(reaches(box, ADDRESS))

    def test_custom_policy(self):
        with Sandbox.create(timeout=600, metadata={"network-policy": "custom", "network-rules": json.dumps({"allow": [ADDRESS]})}) as box:
            self.assertEqual((reaches(box, ADDRESS), reaches(box, OTHER_ADDRESS)), (True, False))

    def test_header_rules(self):
        network = {"rules": {DOMAIN: [{"transform": {"headers": {"X-Key": "seven.."}}}]}}
        for internet in True, False:
            with Sandbox.create(allow_internet_access=internet, network=network) as box:
                self.assertIn("<7>", fetch(box))
                self.assertEqual(reaches(box, OTHER_ADDRESS), internet)
        for policy in {}, {"allow_internet_access": False}:
            self.assertRaises(ApiError, Sandbox.create, metadata={"network-policy": "deny-all"}, network=network, **policy)


class Storage(unittest.TestCase):
    def test_host_mounts(self):
        def mounts(source):
            both = [{"hostPath": source, "mountPath": "/rw"}, {"hostPath": source, "mountPath": "/ro", "readOnly": True}]
            return {"host-mount": json.dumps(both)}

        shared = os.environ["TEST_SHARED"]
        with Sandbox.create(metadata=mounts(shared)) as box:
            self.assertEqual(run(box, "echo one >/rw/f; echo two >/ro/f; cat /ro/f"), "one")
        self.assertEqual(Path(shared, "f").read_text(), "one\n")
        self.assertRaisesRegex(cube.CubeSandboxError, "grant", Sandbox.create, metadata=mounts(shared), config=WITHOUT_GRANTS)
        with tempfile.TemporaryDirectory() as unlisted:
            self.assertRaisesRegex(cube.CubeSandboxError, unlisted, Sandbox.create, metadata=mounts(unlisted))

    def test_volumes(self):
        volume = Volume.create()
        self.assertIn(volume.name, [v.name for v in Volume.list()])
        for expected in "1", "2":
            with Sandbox.create(volume_mounts={"/data": Volume.connect(volume.volume_id)}) as box:
                self.assertEqual(run(box, "echo >>/data/f; wc -l </data/f"), expected)
        shared = {"/data": cube.VolumeMount(volume, read_only=True)}
        with Sandbox.create(volume_mounts=shared) as first, Sandbox.create(volume_mounts=shared) as second:
            for box in first, second:
                self.assertEqual(run(box, "echo >>/data/f; wc -l </data/f"), "2")
        self.assertRaisesRegex(ApiError, "driver", Volume.create, driver="nfs")
        self.assertTrue(Volume.destroy(volume.volume_id))


class Templates(unittest.TestCase):
    def finish(self, job):
        self.assertTrue(Template.get(job.template_id).status)
        until(lambda: Template.get_build_status(job.template_id, job.job_id).status != "building")
        return Template.get_build_status(job.template_id, job.job_id)

    def test_from_an_image(self):
        job = Template.build(image=os.environ["TEST_IMAGE"], name="app", cpu_count=500, memory_mb=160, envs={"A": "b=c"}, allow_out=[ADDRESS])
        built = self.finish(job)
        self.assertEqual((built.status, built.progress), ("ready", 100))
        self.assertTrue(Template.get_build_logs(job.template_id, job.job_id)["logs"])
        self.assertIn(("app", "READY"), [(t.name, t.status) for t in Template.list()])
        self.assertEqual([build.build_id for build in Template.get("app").builds], [job.job_id])

        renamed = Template.set_alias("app", "renamed")
        self.assertEqual((renamed.template_id, renamed.name, renamed.status), (job.template_id, "renamed", "READY"))
        with Sandbox.create("renamed") as box:
            info = box.get_info()
            self.assertEqual((run(box, "echo $A"), info.cpu_milli, info.memory_mb), ("b=c", 500, 160))
        self.assertRaisesRegex(ApiError, ADDRESS, Sandbox.create, "renamed", metadata={"network-policy": "deny-all"})
        self.assertEqual(self.finish(Template.rebuild("renamed")).status, "ready")
        self.assertEqual(Template.set_alias(job.template_id, None).name, "")
        Template.delete(job.template_id)
        self.assertRaises(cube.TemplateNotFoundError, Template.get, "renamed")

    def test_failure(self):
        job = Template.build(image=os.environ["TEST_IMAGE"] + "-absent")
        self.assertIn("absent", self.finish(job).error_message)
        failed = Template.get(job.template_id)
        self.assertEqual((failed.status, "absent" in failed.last_error), ("FAILED", True))
        self.assertRaisesRegex(ApiError, "ivshmem", Template.build, image=os.environ["TEST_IMAGE"], enable_ivshmem=True)


if __name__ == "__main__":
    unittest.main()
