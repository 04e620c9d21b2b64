"""Runs many short commands, several at a time, and checks each one's output and status.

usage: short_commands.py IMAGE SEED COUNT

COUNT commands go through Docker's Python library, in the three ways in which harnesses read their output. A tenth as
many go through the CLI, and a hundredth as many are containers of their own.
"""

import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import docker

# The sizes lie around those of Python's read buffer, of a frame and of a pipe.
SIZES = [0, 1, 1, 7, 7, 100, 100, 4095, 4096, 8184, 8192, 32768, 32769, 65536, 65537, 300_000]
DATA = "".join(f"{n}\n" for n in range(1, 100_001)).encode()


def check(container: docker.models.containers.Container, image: str, way: str, seed: str) -> str | None:
    """Runs one command, and returns a description of what is wrong with its result."""
    rng = random.Random(seed)
    size, status, warning = rng.choice(SIZES), rng.choice([0, 0, 1, 42, 255]), rng.choice(["", seed])
    if way in ("merged", "stream"):
        warning = ""  # Docker does not keep the order between the two streams.
    source = "seq 100000 2>/dev/null | head -c" if way == "run" else "</tmp/data head -c"
    command = ["sh", "-c", f"printf {seed}; {source} {size}; printf '{warning}' >&2; exit {status}"]
    api = container.client.api
    if way == "merged":
        code, out = container.exec_run(command)
        err = b""
    elif way == "split":
        code, (out, err) = container.exec_run(command, demux=True)
    elif way == "stream":
        exec_id = api.exec_create(container.id, command)["Id"]
        out, err = b"".join(api.exec_start(exec_id, stream=True)), b""
        code = api.exec_inspect(exec_id)["ExitCode"]
    else:
        target = ["exec", container.id] if way == "exec" else ["run", "--rm", image]
        done = subprocess.run(["docker", *target, *command], capture_output=True, timeout=180)
        code, out, err = done.returncode, done.stdout, done.stderr
    out, err = out or b"", err or b""
    if (code, out, err) == (status, seed.encode() + DATA[:size], warning.encode()):
        return None
    return f"{way}: {command[2]}: status {code}, {len(out)} bytes of output that start with {out[:40]!r}, and the errors {err[:300]!r}"


def main(image: str, seed: str, count: int) -> None:
    client = docker.from_env(timeout=180, max_pool_size=16)
    containers = [client.containers.run(image, ["sleep", "86400"], detach=True) for _ in range(2)]
    for container in containers:
        assert container.exec_run(["sh", "-c", "seq 100000 >/tmp/data"]).exit_code == 0
    ways = [("merged", "split", "stream")[n % 3] for n in range(count)] + ["exec"] * (count // 10) + ["run"] * (count // 100)
    random.Random(seed).shuffle(ways)
    with ThreadPoolExecutor(8) as pool:
        results = list(pool.map(lambda n: check(containers[n % 2], image, ways[n], f"{seed}.{n}:"), range(len(ways))))
    for container in containers:
        container.remove(force=True)
    wrong = [result for result in results if result]
    print(*wrong[:20], f"{len(wrong)} of {len(results)} commands had a wrong result", sep="\n")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
