"""Takes a container through its life with Docker's library."""

import docker

client = docker.from_env()
container = client.containers.run("base", ["sh", "-c", "trap 'cat /tmp/note; exit 3' TERM; touch /tmp/ready; sleep 600 & wait"], detach=True)
script = "until [ -e /tmp/ready ]; do sleep 0.05; done; echo written >/tmp/note; echo oops >&2; exit 2"
result = container.exec_run(["sh", "-c", script], demux=True)
assert result == (2, (None, b"oops\n")), result
container.stop(timeout=120)
assert container.wait()["StatusCode"] == 3
assert container.logs() == b"written\n"
container.remove()
