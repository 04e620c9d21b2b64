"""Runs two trials on a host with one fake card. The arguments are the harness and an image with Bash.

Each agent thinks until the other has used the card, so the trials finish only if they take turns. Then both use it at once.
"""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

USE = "exec 3</dev/nvidia0; sleep 4; echo used >>/tmp/uses"
first_uses = asyncio.Barrier(2)


async def act(execute):
    await execute(USE)
    await first_uses.wait()
    await asyncio.sleep(2)
    await execute(USE)


def harbor(image):
    for name, card in {"first": "H100", "second": "h100-80gb", "other-type": "L4"}.items():
        files = {
            "instruction.md": "Use the card twice.",
            "task.toml": f'[environment]\ndocker_image = "{image}"\ngpus = 1\ngpu_types = ["{card}"]',
            "environment/.keep": "",
            "tests/test.sh": "#!/bin/bash\n: </dev/nvidia0 && echo $(($(wc -l </tmp/uses) == 2)) >/logs/verifier/reward.txt",
        }
        for file, text in files.items():
            path = Path("tasks", name, file)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text + "\n")
    Path("agent.py").write_text(AGENT)
    os.environ["PYTHONPATH"] += f":.:{Path(__file__).parent}"
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    backend = ["--env", "paddock_sandbox.harbor:PaddockEnvironment", "--ek", "share_gpus=true"]
    subprocess.run([Path(sys.executable).with_name("harbor"), "run", "--path", "tasks", "--agent", "agent:Agent", *backend], check=True, timeout=300)
    waits = []
    for path in Path("jobs").glob("*/*/result.json"):
        result = json.loads(path.read_text())
        if result["task_name"] == "other-type":
            assert "a GPU of type L4" in result["exception_info"]["exception_message"], result
        else:
            assert result["verifier_result"]["rewards"] == {"reward": 1}, result
            waits.append(json.loads(path.with_name("paddock.json").read_text())["sandboxes"][0]["gpu_wait_seconds"])
    return waits


AGENT = """
from harbor.agents.nop import NopAgent
from trials import act

class Agent(NopAgent):
    async def run(self, instruction, environment, context):
        await act(environment.exec)
"""


def inspect(image):
    import inspect_ai
    from inspect_ai.dataset import Sample
    from inspect_ai.scorer import match
    from inspect_ai.solver import solver
    from inspect_ai.util import sandbox

    @solver
    def agent():
        async def solve(state, _):
            await act(lambda script: sandbox().exec(["bash", "-ec", script]))
            state.output.completion = (await sandbox().exec(["grep", "-c", "used", "/tmp/uses"])).stdout
            return state

        return solve

    os.environ["PADDOCK_EVAL_SHARE_GPUS"] = "1"
    devices = "[{driver: nvidia, count: 1, capabilities: [gpu]}]"
    service = f"{{image: {image}, command: sleep infinity, deploy: {{resources: {{reservations: {{devices: {devices}}}}}}}}}"
    Path("compose.yaml").write_text(f"services:\n  default: {service}\n")
    samples = [Sample("Use the card twice.", target="2", id=n) for n in (1, 2)]
    task = inspect_ai.Task(samples, solver=agent(), scorer=match(), sandbox=("paddock", "compose.yaml"), time_limit=240)
    (log,) = inspect_ai.eval(task, model="mockllm/model", display="plain")
    assert log.status == "success", log.error
    assert [sample.scores["match"].value for sample in log.samples] == ["C", "C"]
    reports = [event.data for sample in log.samples for event in sample.events if event.event == "info" and isinstance(event.data, dict)]
    return [report["gpu_wait_seconds"] for report in reports if "sandbox_id" in report]


if __name__ == "__main__":
    waits = {"harbor": harbor, "inspect": inspect}[sys.argv[1]](sys.argv[2])
    assert len(waits) == 2, waits
    assert max(waits) > 0, waits
