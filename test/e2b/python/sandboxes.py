"""Sandboxes and volumes through E2B's Python SDK."""

import io
import os

import e2b
from support import ASYNC, PATIENCE, Case, Sandbox, Secret, Volume, do, pages, run, unique, until


class Sandboxes(Case):
    async def test_guest(self):
        sandbox = await self.create(envs={"FROM": "create"})
        for part in (self.commands, self.stdin_and_reconnect, self.files, self.watch, self.terminal, self.network, self.secrets):
            with self.subTest(part.__name__):
                await part(sandbox)

    async def commands(self, sandbox):
        self.assertEqual(await run(sandbox, "echo $(whoami) $PWD $FROM"), "user /home/user create")
        self.assertEqual(await run(sandbox, "echo $(whoami) $PWD $FROM", user="root", cwd="/tmp", envs={"FROM": "ü"}), "root /tmp ü")
        chunks = []
        await run(sandbox, "seq 30000", on_stdout=chunks.append)
        self.assertEqual("".join(chunks).split(), [str(n) for n in range(1, 30001)])
        with self.assertRaises(e2b.CommandExitException) as failed:
            await run(sandbox, "echo why >&2; exit 3")
        self.assertEqual((failed.exception.exit_code, failed.exception.stderr), (3, "why\n"))
        with self.assertRaises(e2b.AuthenticationException):
            await run(sandbox, "true", user="stranger")

    async def stdin_and_reconnect(self, sandbox):
        first = await do(sandbox.commands.run("sort", background=True, stdin=True, timeout=PATIENCE))
        await do(first.send_stdin("c\n"))
        await do(first.disconnect())
        self.assertIn(first.pid, [p.pid for p in await do(sandbox.commands.list())])
        again = await do(sandbox.commands.connect(first.pid, timeout=PATIENCE))
        if ASYNC:
            stream = sandbox.commands.stream_input(first.pid, timeout=PATIENCE)
            await stream.send("b\na\n")
            await stream.close()
        else:
            sandbox.commands.stream_input(first.pid, ["b\n", b"a\n"], timeout=PATIENCE)
        await do(again.close_stdin())
        self.assertEqual((await do(again.wait())).stdout, "a\nb\nc\n")

        sleep = await do(sandbox.commands.run("sleep infinity", background=True, timeout=PATIENCE))
        self.assertTrue(await do(sleep.kill()))
        with self.assertRaises(e2b.CommandExitException):
            await do(sleep.wait())
        self.assertFalse(await do(sandbox.commands.kill(2**30)))

    async def files(self, sandbox):
        files, data, odd = sandbox.files, os.urandom(300_000), "dir/ü +&%.bin"
        self.assertEqual((await do(files.write(odd, io.BytesIO(data)))).path, f"/home/user/{odd}")
        self.assertEqual(await do(files.read(odd, format="bytes")), data)
        await do(files.write_files([{"path": "dir/a", "data": "text"}, {"path": "dir/sub/empty", "data": b""}], gzip=True))
        await do(files.rename("dir/a", "dir/b"))
        self.assertEqual(await do(files.read("dir/b", gzip=True)), "text")
        info = await do(files.get_info("dir/b"))
        self.assertEqual((info.type, info.size, info.owner), (e2b.FileType.FILE, 4, "user"))
        self.assertCountEqual([e.name for e in await do(files.list("dir", depth=2))], ["b", "sub", "empty", "ü +&%.bin"])
        self.assertFalse(await do(files.make_dir("dir")))
        with self.assertRaises(e2b.InvalidArgumentException):
            await do(files.read("dir"))
        await do(files.remove("dir"))
        self.assertFalse(await do(files.exists("dir")))
        with self.assertRaises(e2b.FileNotFoundException):
            await do(files.read(odd))

    async def watch(self, sandbox):
        events = []
        await do(sandbox.files.make_dir("watched/sub"))
        options = {"on_event": events.append, "timeout": PATIENCE} if ASYNC else {}
        handle = await do(sandbox.files.watch_dir("watched", recursive=True, **options))
        await do(sandbox.files.write("watched/sub/new", "text"))

        def written():
            events.extend([] if ASYNC else handle.get_new_events())
            return any(e.type == e2b.FilesystemEventType.WRITE for e in events)

        await until(written)
        await do(handle.stop())
        self.assertEqual([(e.type.value, e.name) for e in events], [(kind, "sub/new") for kind in ("create", "chmod", "write")])

    async def terminal(self, sandbox):
        screen = bytearray()
        options = {"on_data": screen.extend} if ASYNC else {}
        shell = await do(sandbox.pty.create(e2b.PtySize(rows=24, cols=80), timeout=PATIENCE, **options))
        # A shell that is starting or prompting can write the old size back, so a command must be running.
        await do(sandbox.pty.send_stdin(shell.pid, b"touch reading; read; stty size; exit\n"))
        await until(lambda: sandbox.files.exists("reading"))
        await do(sandbox.pty.resize(shell.pid, e2b.PtySize(rows=31, cols=101)))
        await do(sandbox.pty.send_stdin(shell.pid, b"\n"))
        await do(shell.wait() if ASYNC else shell.wait(on_pty=screen.extend))
        self.assertIn(b"31 101", screen)

    async def network(self, sandbox):
        for update, internet in [({"allow_internet_access": False}, False), ({"allow_out": ["192.0.2.1"]}, False), ({}, False)]:
            await do(sandbox.update_network(update))
            info = await do(sandbox.get_info())
            self.assertEqual((info.allow_internet_access, info.network.get("allow_out")), (internet, update.get("allow_out")))

    async def secrets(self, sandbox):
        host = "api.example.test"  # responds with X-Key in upper case
        request = (
            rf"printf 'GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n' |"
            f"openssl s_client -quiet -verify_return_error -connect {host}:443 2>&1 || true"
        )
        secret = await do(Secret.create(unique(), "first"))
        self.assertIn(secret.name, [s.name for page in await pages(Secret.list()) for s in page])
        rules = {"*.example.test": [{"transform": {"headers": {"X-Key": Secret.fill(secret)}}}]}
        await do(sandbox.update_network({"allow_out": [host], "rules": rules}))
        self.assertEqual((await do(sandbox.get_info())).network["rules"], rules)
        self.assertIn("<FIRST>", await run(sandbox, request))
        self.assertEqual((await do(Secret.update(secret.name, "second"))).version, 2)
        self.assertIn("<SECOND>", await run(sandbox, request))
        self.assertEqual([await do(Secret.destroy(secret.secret_id)), await do(Secret.exists(secret.name))], [True, False])

    async def test_pause_snapshot_and_list(self):
        group = {"group": unique()}
        odd = {"a=b": "c=d &ü"}
        first = await self.create(metadata=group | odd, memory_mb=128, cpu_count=1)
        cat = await do(first.commands.run("cat >note", background=True, stdin=True, timeout=0))
        await do(cat.disconnect())
        self.assertEqual([await do(first.pause()), await do(first.pause())], [True, False])
        await do(first.set_paused_retention(None))
        with self.assertRaisesRegex(e2b.SandboxException, "pausedRetentionSeconds is not supported"):
            await do(first.set_paused_retention(3600))
        info = await do(first.get_info())
        self.assertEqual((info.state, info.metadata), (e2b.SandboxState.PAUSED, group | odd))

        first = await do(Sandbox.connect(first.sandbox_id, timeout=4 * PATIENCE))
        cat = await do(first.commands.connect(cat.pid, timeout=PATIENCE))
        await do(cat.send_stdin("survived"))
        await do(cat.close_stdin())
        await do(cat.wait())
        self.assertEqual((await do(first.get_metrics()))[-1].mem_total, 128 << 20)

        snapshot = await do(first.create_snapshot(unique()))
        self.assertEqual(await pages(first.list_snapshots()), [[snapshot]])
        second = await self.create(snapshot.snapshot_id, metadata=group | {"a=b": "other"})
        self.assertEqual(await do(second.files.read("note")), "survived")

        for metadata, want in [(group, [second, first]), (group | odd, [first])]:
            found = await pages(Sandbox.list(e2b.SandboxQuery(metadata=metadata), limit=1))
            self.assertEqual([[s.sandbox_id for s in page] for page in found], [[s.sandbox_id] for s in want])

        self.assertEqual([await do(second.kill()), await do(second.kill())], [True, False])
        self.assertTrue(await do(Sandbox.delete_snapshot(snapshot.snapshot_id)))
        with self.assertRaises(e2b.SandboxNotFoundException):
            await do(second.connect())

    async def test_volume(self):
        patient = {"request_timeout": PATIENCE}
        volume = await do(Volume.create(unique()))
        self.assertIn(volume.name, [v.name for v in await do(Volume.list())])
        sandbox = await self.create(volume_mounts={"/data": volume})
        await do(volume.write_file("/in", "text", mode=0o644, **patient))
        await run(sandbox, "tr a-z A-Z </data/in >/data/out")
        self.assertEqual(await do(volume.read_file("/out", **patient)), "TEXT")
        self.assertEqual([(e.path, e.size) for e in await do(volume.list("/", **patient))], [("/in", 4), ("/out", 4)])
        self.assertFalse(await do(volume.exists("/absent", **patient)))
        await do(sandbox.kill())
        self.assertTrue(await do(Volume.destroy(volume.volume_id)))

    async def test_rejected_creates(self):
        with self.assertRaises(e2b.AuthenticationException):
            await self.create(api_key="e2b_" + "0" * 40)
        with self.assertRaisesRegex(e2b.SandboxException, "template 'absent' not found"):
            await self.create("absent")
