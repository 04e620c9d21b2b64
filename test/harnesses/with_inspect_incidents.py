"""Scores one sample for each script in the JSON object of the second argument, and writes the scores to scores.json.

The first argument is the image. The solver and the scorer catch every error, and the sandboxes are kept, so Inspect skips their cleanup.
"""

import json
import math
import sys
from contextlib import suppress
from pathlib import Path

import inspect_ai
from inspect_ai.dataset import Sample
from inspect_ai.scorer import Score, accuracy, scorer
from inspect_ai.util import sandbox

image, scripts = sys.argv[1], json.loads(sys.argv[2])
single = f"services:\n  default:\n    image: {image}\n    command: tail -f /dev/null\n"
Path("single.yaml").write_text(single)
Path("services.yaml").write_text(single + "    hostname: needs-docker\n")


@scorer(metrics=[accuracy()])
def forgiving():
    async def score(_, target):
        with suppress(Exception):
            return Score(value=int((await sandbox().exec(["bash", "-ec", target.text])).success))
        return Score(value=0)

    return score


samples = [
    Sample(id=name, input="Wait.", target=script, sandbox=("paddock", "services.yaml" if "services" in name else "single.yaml"))
    for name, script in scripts.items()
]
task = inspect_ai.Task(name="disturbed", dataset=samples, solver=[], scorer=forgiving())
(log,) = inspect_ai.eval(task, model="mockllm/model", display="plain", fail_on_error=False, sandbox_cleanup=sys.argv[3] == "cleanup")
scores = {sample.id: sample.scores["forgiving"] for sample in log.samples}
results = {name: score.explanation if math.isnan(score.value) else str(score.value) for name, score in scores.items()}
Path("scores.json").write_text(json.dumps(results))
