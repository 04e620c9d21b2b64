"""How a command starts and ends, where adapters and ordinary programs rely on what envd does."""

import e2b
from support import PATIENCE, Case, do, run, until

OPEN = "for d in /usr/local /usr/local/bin /usr/local/lib /usr/local/share/man /code /usr/bin; do [ ! -w $d ] || echo $d; done"


async def sleeps(sandbox):
    return int(await run(sandbox, "cat /proc/[0-9]*/comm 2>/dev/null | grep -cx sleep || true"))


class Commands(Case):
    async def test_commands(self):
        sandbox = await self.create()
        for part in (self.setsid, self.input, self.kill, self.timeout, self.kill_zero, self.copies):
            with self.subTest(part.__name__):
                await part(sandbox)

    async def setsid(self, sandbox):
        with self.assertRaises(e2b.CommandExitException) as failed:
            await run(sandbox, "setsid sh -c 'sleep 0.6; echo $PPID; exit 7'")
        self.assertEqual((failed.exception.exit_code, failed.exception.stdout), (7, "1\n"))
        self.assertEqual(await run(sandbox, "grep -l '^State:.Z' /proc/[0-9]*/status || true"), "")

    async def input(self, sandbox):
        self.assertEqual(await run(sandbox, "stat -L -c '%F %U' /dev/stdin"), "character special file root")

    async def kill(self, sandbox):
        script = "(set -m; sleep inf &); setsid sleep inf & exec setsid sh -c '(sleep inf &); sleep inf'"
        command = await do(sandbox.commands.run(script, background=True, timeout=PATIENCE))
        await self.until_sleeps(sandbox, 4)
        await do(command.kill())
        await self.until_sleeps(sandbox, 0)

    async def timeout(self, sandbox):
        with self.assertRaises(e2b.TimeoutException):
            await do(sandbox.commands.run("sleep inf & exec setsid sh -c 'sleep inf & sleep inf'", timeout=1))
        await self.until_sleeps(sandbox, 0)

    async def kill_zero(self, sandbox):
        other = await do(sandbox.commands.run("cat", background=True, stdin=True, timeout=PATIENCE))
        with self.assertRaises(e2b.CommandExitException):
            await run(sandbox, "kill -9 0", user="root")
        await do(other.close_stdin())
        self.assertEqual((await do(other.wait())).exit_code, 0)

    async def copies(self, sandbox):
        """A fork has its own ID, and can still kill the family of a command that it inherited."""
        command = await do(sandbox.commands.run("(sleep inf &); exec setsid sleep inf", background=True, timeout=0))
        await self.until_sleeps(sandbox, 2)
        await do(command.disconnect())
        [fork] = await do(sandbox.fork())
        self.addCleanup(fork.kill)
        for s in (sandbox, fork):
            template = (await do(s.get_info())).template_id
            self.assertEqual(await run(s, "printenv E2B_SANDBOX_ID E2B_TEMPLATE_ID SHELL"), f"{s.sandbox_id}\n{template}\n/bin/bash")
            self.assertEqual((await run(s, OPEN)).split(), ["/usr/local", "/usr/local/bin", "/usr/local/lib", "/usr/local/share/man", "/code"])
            self.assertTrue(await do(s.commands.kill(command.pid)))
            await self.until_sleeps(s, 0)

    async def until_sleeps(self, sandbox, count):
        async def counted():
            return await sleeps(sandbox) == count

        await until(counted)
