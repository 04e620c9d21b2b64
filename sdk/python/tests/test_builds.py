from pathlib import Path

import pytest
from support import IMAGE, unique

from paddock_sandbox import BuildError, Client, InvalidError
from paddock_sandbox._ignore import parse_ignore, select
from paddock_sandbox.models import NetworkConfig

DOCKERFILE = f"""
FROM {IMAGE} AS first
ARG WORD
COPY . /app
RUN --mount=type=secret,id=token echo $WORD $(wc -c </run/secrets/token) >/app/made && echo step-$WORD
FROM {IMAGE} AS second
COPY --from=first /app /app
WORKDIR /app
FROM second
RUN exit 1
"""


def test_a_dockerfile(client: Client, tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text(DOCKERFILE, encoding="utf-16", newline="\r\n")
    (tmp_path / ".dockerignore").write_text("secret\nDockerfile\n.*", encoding="utf-8-sig", newline="\r\n")
    (tmp_path / "secret").touch()
    (tmp_path / "kept").touch()
    word = unique()
    build = client.build(
        tmp_path, alias=word, target="second", args={"WORD": word}, secrets={"token": "12345"}, build_cpu=1, build_memory="256Mi", build_disk="1Gi",
        build_network=NetworkConfig(allow_internet_access=False), cpu=0.5, memory="128Mi", disk="256Mi", env={"A": "1"}, user="1000:1000",
    )  # fmt: skip
    assert any(f"step-{word}" in line for line in list(build.logs()))
    assert (build.info.progress, build.wait()) == (100, client.template(word).template_id)
    with client.create(word) as box:
        assert box.run("echo $A $(id -u) * $(cat made); test -e .dockerignore").stdout == f"1 1000 kept made {word} 5\n"
        assert (box.info.milli_cpu, box.info.mem_bytes, box.info.disk_bytes) == (500, 128 << 20, 256 << 20)
    with pytest.raises(InvalidError, match="CPU|cpu"):
        client.create(word, cpu=1, labels={"case": word})
    with pytest.raises(InvalidError, match="user"):
        client.create(word, user="root", labels={"case": word})
    assert client.sandboxes(labels={"case": word}) == []
    client.create(word, user="1000:1000", cpu=0.5).delete()


def test_an_image_leaves_the_size_to_the_create(client: Client) -> None:
    with client.create(
        client.build(image=IMAGE).wait(), cpu=0.25, memory="96Mi", disk="128Mi", user="1000", capabilities=["CHOWN"], name=unique(), wait=60
    ) as box:
        assert box.run("id -u").stdout == "1000\n"
        assert (box.info.milli_cpu, box.info.mem_bytes, box.info.disk_bytes) == (250, 96 << 20, 128 << 20)


def test_failures(client: Client, tmp_path: Path) -> None:
    with pytest.raises(BuildError, match="exit 9") as failed:
        client.build(text=f"FROM {IMAGE}\nRUN exit 9").wait()
    assert failed.value.code == "build_step_failed" and failed.value.remedy
    build = client.build(text=f"FROM {IMAGE}\nRUN sleep 1000")
    build.cancel()
    with pytest.raises(BuildError, match="cancel"):
        build.wait()
    with pytest.raises(InvalidError, match="no Dockerfile"):
        client.build(tmp_path)
    with pytest.raises(InvalidError):
        client.build(image=IMAGE, target="x")


@pytest.mark.parametrize(
    ("patterns", "kept"),
    [
        ("# a.md\n\n", "a.md b.go d d/c.md d/e d/e/f.md"),
        ("*.md", "b.go d d/c.md d/e d/e/f.md"),
        ("**/*.md", "b.go d d/e"),
        ("/d/\n./?.go", "a.md"),
        ("d/**/f.md\n[a-b].*", "d d/c.md d/e"),
        ("*\n!d/e/f.md", "d d/e d/e/f.md"),
        ("!a.md\n[^b].md\n  d/*  ", "b.go d"),
    ],
)
def test_dockerignore(tmp_path: Path, patterns: str, kept: str) -> None:
    (tmp_path / "d/e").mkdir(parents=True)
    for name in ("a.md", "b.go", "d/c.md", "d/e/f.md"):
        (tmp_path / name).touch()
    assert list(select(tmp_path, parse_ignore(patterns))) == kept.split()
