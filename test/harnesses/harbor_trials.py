"""Runs single trials of Harbor in this process, so that a test can interfere with them."""

import os
from collections.abc import Mapping
from pathlib import Path

from harbor.models.trial.config import AgentConfig, EnvironmentConfig, TaskConfig, TrialConfig
from harbor.models.trial.result import TrialResult
from harbor.trial.trial import Trial

BACKEND = "paddock_sandbox.harbor:PaddockEnvironment"

# Small sandboxes start quickly, and are quickly filled.
os.environ |= {"PADDOCK_EVAL_DEFAULT_CPUS": "0.5", "PADDOCK_EVAL_DEFAULT_MEMORY_MB": "192", "PADDOCK_EVAL_DEFAULT_STORAGE_MB": "32"}


def write_task(name: str, config: str, files: Mapping[str, str]) -> Path:
    root = Path("tasks", name).absolute()
    defaults = {"instruction.md": "Do it.", "task.toml": config, "solution/solve.sh": "", "tests/test.sh": "echo 1 >/logs/verifier/reward.txt"}
    for file, text in {**defaults, **files}.items():
        (root / file).parent.mkdir(parents=True, exist_ok=True)
        (root / file).write_text("#!/bin/bash\n" * file.endswith(".sh") + text + "\n")
    return root


async def run_trial(task: Path, name: str, backend: str = BACKEND, **options: object) -> TrialResult:
    """Runs the task's solution. The trial's directory is trials/NAME."""
    environment = EnvironmentConfig(import_path=backend, kwargs=options)
    config = TrialConfig(
        task=TaskConfig(path=task), trial_name=name, trials_dir=Path("trials"), agent=AgentConfig(name="oracle"), environment=environment
    )
    return await (await Trial.create(config)).run()
