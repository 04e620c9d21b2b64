"""The kernels, and the code that sets environment variables in each for one execution."""

import json
import os
import shlex
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace

from events import Event

HERE = os.path.dirname(os.path.abspath(__file__))
IN_KERNEL = "#!kernel\n"


@dataclass(frozen=True)
class Language:
    name: str
    command: list[str]
    set_variables: Callable[[dict[str, str]], str]
    restore_variables: str
    needs: str = HERE  # a path that exists if the kernel is installed
    transport: str = "ipc"
    interrupt_mode: str = "signal"
    after_start: str = ""  # silent requests
    after_interrupt: str = ""
    adapt: Callable[[Event], Event] = lambda event: event

    @property
    def ipykernel(self) -> bool:
        """Whether the kernel's own process is Python's."""
        return self.command[0] == sys.executable

    def in_kernel(self, python: str) -> str:
        """Returns a silent request that runs Python in the kernel's own process."""
        return isolated(python) if self.name == "python" else IN_KERNEL + python

    def set_lasting(self, variables: dict[str, str]) -> list[str]:
        """Returns the requests that set variables for good, also for the next child of a pipe kernel."""
        if not self.ipykernel:
            return [self.set_variables(variables)]
        own = self.in_kernel(f"import os; os.environ.update({variables!r})")
        return [own] if self.name == "python" else [own, self.set_variables(variables)]


def isolated(python: str) -> str:
    code = "import os, sys\n" + python
    return f"__import__('builtins').exec({code!r}, {{}})"


PYTHON = Language(
    "python",
    [sys.executable, "-m", "ipykernel_launcher", "--HistoryManager.enabled=False", f"--IPKernelApp.exec_files={HERE}/startup.py"],
    # The old values stay out of the user's namespace, which code may clear.
    lambda variables: isolated(f"sys._saved_env = {{k: os.getenv(k) for k in {list(variables)!r}}}; os.environ.update({variables!r})"),
    isolated("for k, v in sys._saved_env.items(): os.environ.pop(k, None) if v is None else os.environ.update({k: v})"),
)
BASH = Language(
    "bash",
    [sys.executable, f"{HERE}/pipe_kernel.py", "bash"],
    lambda variables: (
        f'_saved_env="unset {" ".join(variables)}; $(declare -p {" ".join(variables)} 2>/dev/null)"\n'
        + shlex.join(["export", *(f"{name}={value}" for name, value in variables.items())])
    ),
    'eval "${_saved_env-}"; unset _saved_env',
)
JAVASCRIPT = Language(
    "javascript",
    [sys.executable, f"{HERE}/pipe_kernel.py", "javascript"],
    lambda variables: (
        f"globalThis._savedEnv = {json.dumps(list(variables))}.map((k) => [k, process.env[k]]);"
        f"void Object.assign(process.env, {json.dumps(variables)})"
    ),
    "globalThis._savedEnv?.forEach(([k, v]) => v === undefined ? delete process.env[k] : process.env[k] = v); delete globalThis._savedEnv",
)
TYPESCRIPT = replace(JAVASCRIPT, name="typescript", command=[sys.executable, f"{HERE}/pipe_kernel.py", "typescript"])
LANGUAGES = {"python": PYTHON, "bash": BASH, "javascript": JAVASCRIPT, "js": JAVASCRIPT, "typescript": TYPESCRIPT, "ts": TYPESCRIPT}
