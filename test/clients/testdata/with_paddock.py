"""Runs commands with Paddock's SDK, before and after a pause."""

from paddock_sandbox import Client

with Client() as client, client.create("base") as box:
    box.write("/dev/shm/note", "written")
    box.pause()
    box.resume()
    result = box.run("cat /dev/shm/note - >/tmp/both; echo oops >&2; exit 3", stdin=" and piped")
    assert (result.exit_code, result.stderr) == (3, "oops\n"), result
    assert box.read("/tmp/both") == b"written and piped"
