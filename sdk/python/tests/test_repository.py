"""Runs from local repositories. The SDK must upload what `paddock run --repo` uploads."""

import asyncio
import os
import re
import subprocess
import sys
import tempfile
import warnings
from contextlib import suppress
from pathlib import Path
from typing import Any

import anyio
import pytest
from support import Relay, unique

from paddock_sandbox import AsyncClient, Client, InvalidError, NotFoundError, PaddockError, models
from paddock_sandbox._http import Transport
from paddock_sandbox._repository.uploads import Uploads

# Each script runs after this one, in an empty directory. The content differs between tests, so that they share no upload.
PRELUDE = r"""
export GIT_AUTHOR_NAME=Test GIT_AUTHOR_EMAIL=test@localhost GIT_COMMITTER_NAME=Test GIT_COMMITTER_EMAIL=test@localhost
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=protocol.file.allow GIT_CONFIG_VALUE_0=always
commit() { mkdir -p "$(dirname "$1")"; echo "$PWD $1" >>"$1"; git add -A; git commit -qm "Change a file"; }
new() { git init -q -b main "$@"; cd "$1"; commit README.md; commit src/main.py; }
lfs() {
    oid=$(printf %s "$2" | sha256sum | cut -c-64); store=$(git rev-parse --git-common-dir)/lfs/objects/${oid:0:2}/${oid:2:2}
    mkdir -p "$store"; printf %s "$2" >"$store/$oid"
    printf 'version https://git-lfs.github.com/spec/v1\noid sha256:%s\nsize %s\n' "$oid" "${#2}" >"$1"
    echo '*.bin filter=lfs -text' >.gitattributes; git add -A; git commit -qm "Add a large file"
}
"""

WITH_SUBMODULES = """(new inner); (new lib; lfs data.bin "lib $PWD"; git submodule -q add ../inner; git commit -qm inner)
    new app; git submodule -q add ../lib 'vendor/a <lib>'; git submodule -q update --init --recursive; git commit -qm lib
    cp -r ../lib/.git/lfs .git/modules/vendor/*"""

# For each kind of repository: a script that makes it and ends in the directory to pass, the ref, and a pattern for the warnings.
KINDS: dict[str, tuple[str, str | None, str]] = {
    "branches and tags": (
        """new origin; git tag -am v1 v1; git switch -qc release; commit fix; git tag v1.1; git switch -q main; cd ..; git clone -q origin app; cd app
        git switch -qc private; commit secret; git tag private-tag; git switch -qc 'é<&>"' main; commit b; git tag $'odd\\xff\\xe2\\x80\\xa8'""",
        None,
        "",
    ),
    "a subdirectory with new files": (
        "new app; git config user.name Zoë; git config user.email z@localhost; cd src; touch $'\\e[2J' {1..5}",
        None,
        r"until you commit them: src/\\x1b\[2J, src/1, src/2, src/3, src/4 and 1 more$",
    ),
    "a detached worktree": ("new app; git worktree add -q --detach ../topic; cd ../topic; commit b", None, ""),
    "a tag": ("new app; git tag -am v1 v1; commit b; touch uncommitted", "v1", ""),
    "a shallow clone": ("new origin; git clone -q --depth 1 file://$PWD ../app; cd ../app; commit b", None, ""),
    "a partial clone": (
        "new origin; commit README.md; git config uploadpack.allowFilter true; git clone -q --filter=tree:0 file://$PWD ../app; cd ../app",
        None,
        "partial clone; fetching",
    ),
    "submodules": (WITH_SUBMODULES, None, ""),
    "missing submodules": (WITH_SUBMODULES + "; git clone -q . ../copy; cd ../copy", None, "vendor/a <lib> is not included: this clone lacks"),
    "LFS": (
        'new app; lfs a.bin "a $PWD"; git switch -qc topic; lfs a.bin "b $PWD"; lfs "c d.bin" "c $PWD"; rm $store/$oid',
        None,
        "pointers: c d.bin;",
    ),
    "an odd name": ("new ./$'-a \\n\\xff'$(printf é%.0s {1..60}).git; git remote add up git@Git.Example.com:a/b%20c.git", None, ""),
    "hostile settings": (
        """new app; git replace HEAD HEAD~; git config color.ui always; git config status.showUntrackedFiles no; git config log.showSignature true
        git rev-parse HEAD >.git/info/grafts; git config advice.graftFileDeprecated false; touch new""",
        None,
        "until you commit them: .*new$",
    ),
}

MORE_KINDS: dict[str, tuple[str, str | None, str]] = {
    "a branch of origin": ("new origin; git branch dev; commit b; git clone -q . ../app; cd ../app", "dev", ""),
    "HEAD as the ref": ("new app; git branch -m trunk", "HEAD", ""),
    "a bare repository": ("new app; git clone -q --bare . ../site.git; cd ../site.git", None, ""),
    "the Git directory": ("new app; cd .git", None, ""),
    "a link to a subdirectory": ("new app; cd ..; ln -s app/src link; cd link", None, ""),
    "SHA-256": ("new app --object-format=sha256", None, ""),
    "a branch name that is not UTF-8": ("new app; git switch -qc $'caf\\xe9'", None, ""),
    "a remote with a login": ("new app; git remote add origin https://me:secret@git.example.com:8443/a/b.git/", None, ""),
    "a remote with a port": ("new app; git remote add origin ssh://git@git.example.com:2222/a/b", None, ""),
    "many branches of origin": (
        "new app; for i in {1..600}; do echo create refs/remotes/origin/b$i $(git commit-tree -m $i @:); done | git update-ref --stdin",
        None,
        "",
    ),
    "a submodule as the path": (WITH_SUBMODULES + "; cd vendor/*", None, ""),
    "submodules of another worktree": (WITH_SUBMODULES + "; git worktree add -q ../topic; cd ../topic", None, ""),
    "a skipped submodule": (
        WITH_SUBMODULES + "; git config -f .gitmodules 'submodule.vendor/a <lib>.update' none; git commit -qam skip; git clone -q . ../c; cd ../c",
        None,
        "",
    ),
    "a damaged submodule": (
        WITH_SUBMODULES + "; b=$(git -C vendor/* rev-parse @:README.md); rm .git/modules/vendor/*/objects/${b:0:2}/${b:2}",
        "HEAD",
        "is not included: .* lacks the Git object",
    ),
    "a submodule whose name leads outside": (
        WITH_SUBMODULES + """; sed -i 's|^.submodule .*|[submodule "../../../lib/.git"]|' .gitmodules; git commit -qam name""",
        None,
        "has no valid entry",
    ),
    "LFS content in the work tree": ('new app; lfs a.bin "a $PWD"; mv $store/$oid a.bin; git update-index --assume-unchanged a.bin', None, ""),
    "LFS content elsewhere": ('new app; lfs a.bin "a $PWD"; mv .git/lfs ../store; git config lfs.storage ../../store', None, ""),
    "damaged LFS content": ('new app; lfs a.bin "a $PWD"; printf %s "b $PWD" >$store/$oid', None, "pointers: a.bin;"),
}
ALL_KINDS = {**KINDS, **MORE_KINDS}


def make(directory: Path, script: str) -> str:
    """Runs a script, and returns the directory in which it has ended."""
    done = subprocess.run(["bash", "-ec", f"{PRELUDE}\n{script}\npwd"], cwd=directory, stdout=subprocess.PIPE, check=True)
    return os.fsdecode(done.stdout).removesuffix("\n")


def submit(client: Client, repository: str, **options: Any) -> tuple[models.RunInfo, str]:
    """Starts a run that ends before it gets a sandbox, and returns it with the warnings."""
    with warnings.catch_warnings(record=True) as issued:
        warnings.simplefilter("ignore")  # The garbage collector may warn about what another test has left open.
        warnings.simplefilter("always", UserWarning)
        info = client.start_run("say hello", repository=repository, template="absent", **options).info
    return info, "\n".join(str(warning.message) for warning in issued)


def submit_with_cli(client: Client, repository: str, ref: str | None = None) -> models.RunInfo:
    command = [os.environ["TEST_PADDOCK"], "run", "--detach", "--template=absent", f"--repo={repository}", f"--ref={ref or ''}", "say hello"]
    return client.get_run(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()).info


def source_of(info: models.RunInfo) -> tuple[str, ...]:
    return info.project_id, info.repository, info.repository_name, info.ref, info.git_name, info.git_email


def assert_checkout(client: Client, repository: str, check: str, prompt: str = "say hello", **options: Any) -> models.RunInfo:
    info = client.start_run(prompt, repository=repository, template="base", check=f"set -x; git fsck --connectivity-only; {check}", **options).wait()
    assert info.check_result and info.check_result.state == "passed", (info.error, info.check_result)
    return info


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The sizes of the files that the SDK uploads."""
    sizes, put = list[int](), Uploads.put

    async def counting(self: Uploads, file: Any, digest: str, size: int) -> None:
        sizes.append(size)
        await put(self, file, digest, size)

    monkeypatch.setattr(Uploads, "put", counting)
    return sizes


@pytest.mark.parametrize("kind", [*KINDS, *(pytest.param(kind, marks=pytest.mark.long) for kind in MORE_KINDS)])
def test_the_cli_finds_the_same_project(client: Client, tmp_path: Path, kind: str) -> None:
    script, ref, expected = ALL_KINDS[kind]
    repository = make(tmp_path, script)
    info, warned = submit(client, repository, ref=ref)
    assert re.search(expected, warned) if expected else not warned, warned
    assert source_of(info) == source_of(submit_with_cli(client, repository, ref))


def test_a_modified_file_stops_the_run(client: Client, tmp_path: Path) -> None:
    repository = make(tmp_path, "new app; echo >src/main.py")
    for ref in None, "main":
        with pytest.raises(InvalidError, match=r"would not get: src/main\.py"):
            submit(client, repository, ref=ref)
    assert submit(client, repository, ref="HEAD")[0].ref == "main"


@pytest.mark.long
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("kind", ALL_KINDS)
def test_each_kind_can_be_checked_out(client: Client, tmp_path: Path, kind: str) -> None:
    script, ref, _ = ALL_KINDS[kind]
    assert_checkout(client, make(tmp_path, script), 'test -s src/main.py; test -z "$(git status --porcelain)"', ref=ref)


def test_a_run_from_the_current_directory_and_its_resumption(client: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(make(tmp_path, WITH_SUBMODULES + '; lfs top.bin "top $PWD"'))
    other = make(tmp_path, "new other")
    monkeypatch.setenv("GIT_DIR", f"{other}/.git")  # as in a hook of another repository
    check = "grep ^top top.bin; grep ^lib vendor/*/data.bin; test -s vendor/*/inner/README.md; test -s new.txt"
    first = assert_checkout(client, ".", check, "write new.txt hello")
    assert first.repository_name == "app"
    monkeypatch.delenv("GIT_DIR")
    make(Path.cwd(), "commit later")
    assert assert_checkout(client, f"file://{Path.cwd()}", check, resume=first.id).repository != first.repository


def test_later_runs_upload_only_what_is_new(client: Client, tmp_path: Path, sent: list[int]) -> None:
    app = make(tmp_path, 'new app; head -c 300000 /dev/urandom >large; commit a; lfs a.bin "$(head -c 30000 /dev/urandom | base64)"')
    first = submit_with_cli(client, app)
    assert (source_of(submit(client, app)[0]), sent) == (source_of(first), [])
    for change in "commit large", "git commit -q --amend -m Reworded; git gc -q", "commit b; git clone -q --depth 1 file://$PWD ../c; cd ../c":
        sent.clear()
        repository = make(Path(app), change)
        info, _ = submit(client, repository)
        assert 0 < sum(sent) < 4000
        assert source_of(info) == source_of(submit_with_cli(client, repository))
    assert_checkout(client, repository, 'test "$(git rev-list --count HEAD)" = 1; test -s large; test -z "$(git fsck --unreachable)"')


@pytest.mark.long
def test_small_packs_are_merged_and_waste_is_dropped(client: Client, tmp_path: Path, sent: list[int]) -> None:
    app = make(tmp_path, "new app; head -c 100000 /dev/urandom >large; commit a")
    for _ in range(35):  # A manifest can have 32 packs.
        submit(client, make(Path(app), "commit a"))
    assert sum(size > 100000 for size in sent) == 1
    assert_checkout(client, app, 'test "$(git rev-list --count HEAD)" = 38')
    with_mistake = make(tmp_path, "new other; head -c 3000000 /dev/urandom >mistake; commit a")
    submit(client, with_mistake)
    sent.clear()
    submit(client, make(Path(with_mistake), "git reset -q --hard HEAD~"))
    assert len(sent) == 3  # a new pack, its index and the manifest


@pytest.mark.parametrize("size", [1, pytest.param(1 << 20, marks=pytest.mark.long)])
def test_an_upload_across_a_lost_connection(relay: Relay, tmp_path: Path, size: int) -> None:
    app = make(tmp_path, f"new app; head -c {size} /dev/urandom >data; commit a")
    relay.cut_once(b"sizeBytes")
    with Client(relay.address) as client:
        assert (submit(client, app)[0].repository_name, relay.cuts) == ("app", 1)


@pytest.mark.anyio
async def test_a_refused_upload_does_not_look_like_a_lost_connection() -> None:
    async with AsyncClient() as client:
        with open("/dev/zero", "rb") as endless, pytest.raises(InvalidError, match="max_upload_mib"):
            await Uploads(client._http, "/api/v1/tenants/-").put(endless, "0" * 64, 1 << 40)


def test_a_pull_request_starts_from_origin(client: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, sent: list[int]) -> None:
    app, publish = make(tmp_path, "new app"), models.RunPublish()
    with pytest.raises(InvalidError, match="has none as its origin"):
        submit(client, app, publish=publish)
    url = os.environ["TEST_REPOSITORY"]
    make(
        Path(app),
        f"git remote add origin {url.replace('://', '://me:secret@')}; git update-ref refs/remotes/origin/main @; git switch -qc mine origin/main",
    )
    bodies = list[dict[str, Any]]()
    post = Transport.post

    async def recording(self: Transport, path: str, body: dict[str, Any], *args: Any, **options: Any) -> dict[str, Any]:
        bodies.append(body)
        return await post(self, path, body, *args, **options)

    monkeypatch.setattr(Transport, "post", recording)
    with pytest.raises(PaddockError, match="push"):  # The cluster has no credential that may push.
        submit(client, app, publish=publish)
    assert (bodies[0]["repository"], bodies[0]["ref"]) == (url, "main")
    with pytest.raises(InvalidError, match="push your branch first"):
        submit(client, make(Path(app), "commit b"), publish=publish)
    assert not sent


@pytest.mark.parametrize(
    ("script", "ref", "kind", "text"),
    [
        ("", None, InvalidError, "is not a Git repository"),
        ("git init -q", None, InvalidError, r"has no commits \[repository_empty\]"),
        ("new app; mkdir untracked; cd untracked", None, InvalidError, "the repository above it has no files there"),
        ("new app", "absent", NotFoundError, "no branch or tag absent"),
        ("new app; git switch -q --orphan fresh", None, NotFoundError, "no branch or tag fresh"),
        *(("new app", ref, InvalidError, "not a valid name") for ref in ("main~1", "--all", "a\0b", "\ud800")),
        ("new app; b=$(git rev-parse @:README.md); rm .git/objects/${b:0:2}/${b:2}", None, InvalidError, "lacks the Git object"),
        ("new app; b=$(git rev-parse @:README.md); f=.git/objects/${b:0:2}/${b:2}; rm $f; echo >$f", None, InvalidError, "git fsck"),
        (KINDS["a partial clone"][0] + "; rm -rf ../origin", None, InvalidError, "cannot complete the partial clone"),
    ],
)
def test_an_unusable_repository_is_refused(client: Client, tmp_path: Path, script: str, ref: str | None, kind: type[PaddockError], text: str) -> None:
    with pytest.raises(kind, match=text) as raised:
        submit(client, make(tmp_path, script), ref=ref)
    assert not re.search("--(repo|ref)", str(raised.value))


@pytest.mark.parametrize("path", ["absent", __file__, "a\0b", "me:secret@git.example.com:a/b.git", "git.example.com/secret"])
def test_a_path_must_be_a_directory(client: Client, path: str) -> None:
    with pytest.raises(InvalidError, match="a directory.* as `repository`") as raised:
        submit(client, path)
    assert "secret" not in str(raised.value)


def test_git_must_be_installed(client: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    app = make(tmp_path, "new app")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(InvalidError, match="needs git"):
        submit(client, app)
    assert submit(client, os.environ["TEST_REPOSITORY"])[0].repository == os.environ["TEST_REPOSITORY"]
    (tmp_path / "git").write_text("#!/bin/sh\necho git version 2.25.1\n")
    (tmp_path / "git").chmod(0o755)
    with pytest.raises(InvalidError, match="git 2.25 is too old"):
        submit(client, app)


def test_a_failed_status_is_not_taken_for_a_clean_one(client: Client, tmp_path: Path) -> None:
    with pytest.raises(InvalidError, match="cannot tell whether"):
        submit(client, make(tmp_path, "new app; echo >.git/index"))


def open_files(directory: Path) -> list[str]:
    links = []
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(OSError):
            links.append(os.readlink(descriptor))
    return [link for link in links if link.startswith(str(directory))]


def is_running(pid: str) -> bool:
    with suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False


@pytest.mark.anyio
@pytest.mark.filterwarnings("ignore::UserWarning")
async def test_a_cancelled_upload_leaves_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pids, temporary, prompt = tmp_path / "pids", tmp_path / "tmp", f"say {unique()}"
    stuck = f"trap '' TERM; echo \\$PPID \\$\\$ >{pids}.new; mv {pids}.new {pids}; exec sleep 600 #"
    app = make(tmp_path, KINDS["a partial clone"][0] + f'; git config remote.origin.uploadpack "{stuck}"')
    temporary.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(temporary))
    async with AsyncClient() as client:
        task = asyncio.create_task(client.start_run(prompt, repository=app))
        while not pids.exists():
            assert not task.done(), task.exception()
            await asyncio.sleep(0.01)
        assert open_files(temporary)
        while not task.done():
            task.cancel()
            await asyncio.sleep(0.01)
        git, child = pids.read_text().split()
        assert (task.cancelled(), is_running(git), open_files(temporary), os.listdir(temporary)) == (True, False, [], [])
        with anyio.move_on_after(20):  # SIGKILL takes effect a moment after it is sent.
            while is_running(child):
                await asyncio.sleep(0.01)
        assert not is_running(child)
        assert not [run async for run in client.runs() if run.info.prompt == prompt]


@pytest.mark.long
def test_a_large_repository_takes_little_memory(tmp_path: Path) -> None:
    app = make(
        tmp_path,
        r"""new app; head -c 300M /dev/urandom >large; git config core.compression 0; commit a; git switch -qc history
        awk -v from=$(git rev-parse @) 'BEGIN { for (i = 0; i < 200000; i++) {
            printf "commit refs/heads/history\ncommitter T <t@localhost> %d +0000\ndata 0\n", i
            if (!i) print "from " from
            printf "M 644 inline counter\ndata 7\n%06d\n", i } }' | git fast-import --quiet; git reset -q --hard
        truncate -s 2049M ../huge; lfs huge.bin x; oid=$(sha256sum <../huge | cut -c-64); store=.git/lfs/objects/${oid:0:2}/${oid:2:2}
        mkdir -p $store; mv ../huge $store/$oid; sed -i "s/:[0-9a-f]*$/:$oid/; s/^size .*/size $((2049 << 20))/" huge.bin; git commit -qam huge""",
    )
    program = """if True:
        import pathlib, re, paddock_sandbox
        for _ in range(2):
            paddock_sandbox.Client().start_run("say hello", repository=".", template="absent")
        print(re.search(r"VmHWM:\\s*(\\d+)", pathlib.Path("/proc/self/status").read_text())[1])"""
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path))}
    done = subprocess.run([sys.executable, "-c", program], cwd=app, env=environment, capture_output=True, text=True)
    assert "huge.bin exceeds the server's objects.max_upload_mib" in done.stderr, done.stderr
    print(f"600,000 objects and a file of 300 MiB took {int(done.stdout) >> 10} MiB")
    assert int(done.stdout) < 100 << 10
