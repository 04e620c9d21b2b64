import hashlib
import io
import random

import pytest
from support import IMAGE, Relay, unique, until_gone

from paddock_sandbox import Client, CommandError, CommandTimeoutError, InvalidError, Sandbox


def test_result(box: Sandbox) -> None:
    result = box.run(r"echo $A $(id -u) $PWD; printf 'é\377' >&2; exit 3", env={"A": "a b"}, user="guest", cwd="/bin")
    assert (result.exit_code, result.stdout, result.stderr, result.stderr_bytes) == (3, "a b 1000 /bin\n", "é\ufffd", b"\xc3\xa9\xff")
    assert box.run(["sh", "-c", 'echo "$0"', "$HOME; x"]).stdout == "$HOME; x\n"
    assert box.run("cat").stdout == box.run("cat", stdin="").stdout == ""
    killed = box.run("kill -TERM $$")
    assert killed.exit_code == 143 and killed.signal


def test_failures(box: Sandbox) -> None:
    with pytest.raises(CommandError, match="status 2: why") as failed:
        box.run("echo why >&2; exit 2", check=True)
    assert failed.value.result.exit_code == 2
    with pytest.raises(InvalidError, match="nobody-here"):
        box.run("id", user="nobody-here")
    with pytest.raises(InvalidError, match="/missing"):
        box.run("id", cwd="/missing")
    with pytest.raises(InvalidError, match="timeout"):
        box.run("id", timeout=0)


@pytest.mark.parametrize("cut", [False, True])
def test_timeout(box: Sandbox, relay: Relay, cut: bool) -> None:
    if cut:
        relay.cut_once(b"early")
    with pytest.raises(CommandTimeoutError) as failed:
        Client(relay.address).get(box.id).run("echo early; sleep 1000", timeout=2)
    assert (failed.value.result.stdout, relay.cuts) == ("early\n", cut)


def test_output_beyond_the_limit_keeps_its_end(box: Sandbox) -> None:
    result = box.run("head -c 5000000 /dev/zero; echo end", max_output=6)
    assert (result.stdout_bytes, result.truncated) == (b"\0\0end\n", True)


def test_output_is_whole_or_an_error(box: Sandbox) -> None:
    with pytest.raises(CommandError, match="output_lost") as failed:
        box.run(f"head -c {(16 << 20) + 1} /dev/zero")
    assert failed.value.result.truncated


def test_files_and_commands_start_in_one_directory(client: Client) -> None:
    with client.create(image=IMAGE, cwd="/tmp") as box:
        box.write("main", "new")
        assert box.run("cat main /tmp/main").stdout == "newnew"


def test_conversation_in_many_small_messages(box: Sandbox) -> None:
    with box.start("cat", stdin=True) as process:
        outputs = iter(process)
        for i in range(150):
            process.write(f"{i}\n")
            assert next(outputs).data == b"%d\n" % i
        process.kill(15)
        assert process.wait().exit_code == 143
        with pytest.raises(InvalidError):
            process.close_stdin()
            process.write("late")


def test_leaving_the_block_kills_the_command(box: Sandbox) -> None:
    with box.start("echo $$ >/tmp/left; echo started; sleep 1000") as process:
        next(iter(process))
    box.run(until_gone("/tmp/left"), timeout=60, check=True)


def test_input_that_the_command_does_not_read(box: Sandbox) -> None:
    assert box.run("head -c 1", stdin=b"x" * 5_000_000).stdout == "x"


def test_failing_input_is_not_taken_for_its_end(box: Sandbox) -> None:
    class Broken(io.BytesIO):
        def read(self, size: int | None = -1) -> bytes:
            raise OSError("bad disk")

    with pytest.raises(OSError, match="bad disk"):
        box.run("cat; echo >/tmp/complete", stdin=Broken())
    assert box.run("test -e /tmp/complete").exit_code == 1


@pytest.mark.parametrize("lost", [b"101 Switching", b'"ready"', b'"pid"', b"output", b'"exit"'])
def test_a_command_runs_once_whichever_message_is_lost(box: Sandbox, relay: Relay, lost: bytes) -> None:
    remote, log = Client(relay.address).get(box.id), f"/tmp/{unique()}"
    relay.cut_once(lost)
    result = remote.run(f"echo ran >>{log}; echo output; exit 7")
    assert (result.exit_code, result.stdout, box.read(log), relay.cuts) == (7, "output\n", b"ran\n", 1)


def test_streams_survive_lost_connections(box: Sandbox, relay: Relay) -> None:
    remote, data = Client(relay.address).get(box.id), random.Random(1).randbytes(6_000_000)
    relay.cut_every(700_000)
    result = remote.run("cat", stdin=io.BytesIO(data))
    assert hashlib.sha256(result.stdout_bytes).digest() == hashlib.sha256(data).digest()
    assert relay.cuts >= 5


@pytest.mark.long
def test_a_command_that_ends_in_time_with_unread_output_has_not_timed_out(box: Sandbox) -> None:
    with box.start("head -c 1070000 /dev/zero", timeout=5) as process:
        box.run("sleep 12")
        assert len(process.wait().stdout_bytes) == 1070000
