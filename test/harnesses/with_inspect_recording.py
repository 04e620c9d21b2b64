"""Records the downloads of Inspect's samples, and replays them. The arguments are the image and the URL of a mirror."""

import math
import os
import sys
from pathlib import Path

import inspect_ai
from inspect_ai.dataset import Sample
from inspect_ai.scorer import Score, accuracy, scorer
from inspect_ai.solver import solver
from inspect_ai.util import sandbox

image, mirror = sys.argv[1:]
Path("compose.yaml").write_text(f"services:\n  default:\n    image: {image}\n    command: tail -f /dev/null\n")


@solver
def download():
    async def solve(state, _):
        await sandbox().exec(["curl", "-fo", "/tmp/answer", f"{mirror}/{state.input_text}"])
        return state

    return solve


@scorer(metrics=[accuracy()])
def compare():
    async def score(_, target):
        result = await sandbox().exec(["sh", "-c", 'curl -f "$0" | cmp - /tmp/answer', f"{mirror}/{target.text}"])
        return Score(value=int(result.success))

    return score


def evaluate(variable, cases):
    """Each case has the file that the solver downloads, and the one that the scorer does."""
    os.environ[variable] = "samples"
    samples = [Sample(id=name, input=solved, target=scored) for name, (solved, scored) in cases.items()]
    task = inspect_ai.Task(name="frozen", dataset=samples, solver=download(), scorer=compare(), sandbox=("paddock", "compose.yaml"))
    (log,) = inspect_ai.eval(task, model="mockllm/model", display="plain", fail_on_error=False)
    del os.environ[variable]
    return {sample.id: (sample.scores["compare"].value, sample.error.message if sample.error else "") for sample in log.samples}


recorded = evaluate("PADDOCK_EVAL_RECORD", {"same": ("a", "a"), "agent": ("b", "b"), "tests": ("c", "c")})
assert recorded == dict.fromkeys(recorded, (1, "")), recorded

replayed = evaluate("PADDOCK_EVAL_REPLAY", {"same": ("a", "a"), "agent": ("a", "b"), "tests": ("c", "new")})
assert (replayed["same"], replayed["agent"]) == ((1, ""), (0, "")), replayed
assert math.isnan(replayed["tests"][0]), replayed
assert f"{mirror}/new" in replayed["tests"][1], replayed
