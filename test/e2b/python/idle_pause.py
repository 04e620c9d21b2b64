"""An idle pause is invisible to E2B's SDK."""

import json
import os
import urllib.request

import e2b
from support import Case, Sandbox, do, pages, run, unique, until


def status(sandbox):
    url = f"{os.environ['E2B_TEST_MASTER']}/cube/sandbox/info?sandbox_id={sandbox.sandbox_id}"
    with urllib.request.urlopen(urllib.request.Request(url, headers={"X-API-Key": os.environ["E2B_API_KEY"]})) as response:
        return json.load(response)["sandbox"]["status"]


async def asleep(sandbox):
    await until(lambda: status(sandbox) == "PAUSED")
    return sandbox


class IdlePause(Case):
    async def test_steps(self):
        metadata = {"paddock-idle-pause": "100ms", "test": unique()}

        async def listed(state):
            return sum(map(len, await pages(Sandbox.list(query=e2b.SandboxQuery(metadata=metadata, state=[state])))))

        sandbox = await self.create(metadata=metadata)
        end = (await do(sandbox.get_info())).end_at
        await do((await asleep(sandbox)).files.write("/dev/shm/note", "kept"))
        self.assertEqual(await run(await asleep(sandbox), "sleep 1; cat /dev/shm/note"), "kept")
        self.assertTrue(await do((await asleep(sandbox)).is_running()))
        info = await do((await asleep(sandbox)).get_info())
        self.assertEqual((info.state, info.end_at), (e2b.SandboxState.RUNNING, end))
        self.assertEqual((await listed(e2b.SandboxState.RUNNING), await listed(e2b.SandboxState.PAUSED)), (1, 0))

        await do(sandbox.connect(timeout=60))
        self.assertEqual((await do(sandbox.get_info())).end_at, end)
        await do((await asleep(sandbox)).pause())
        self.assertEqual((await listed(e2b.SandboxState.RUNNING), await listed(e2b.SandboxState.PAUSED)), (0, 1))
        await do(sandbox.connect(timeout=600))
        await do((await asleep(sandbox)).set_timeout(1))
        await until(lambda: status(sandbox) == "TERMINATED")

    async def test_bad_values(self):
        for value in ("yes", "1ms", "-1s", "25h"):
            with self.assertRaisesRegex(e2b.SandboxException, "idle.pause"):
                await self.create(metadata={"paddock-idle-pause": value})
