"""Runs commands with E2B's SDK, before and after a pause."""

from e2b import Sandbox

first = Sandbox.create("base", envs={"WORD": "variable"})
first.files.write("note", "written")
first.pause()

with Sandbox.connect(first.sandbox_id) as box:
    result = box.commands.run("echo $(cat note) $WORD $(id -un) | tee copy")
    assert result.stdout == "written variable user\n", result
    assert box.files.read("copy") == result.stdout
