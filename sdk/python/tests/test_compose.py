"""How the backends read a Compose project, and what a task may have of this machine. test/harnesses compares that with Docker Compose."""

import json
import os
from pathlib import Path

import pytest

from paddock_sandbox import InvalidError
from paddock_sandbox._evals import access, logins, plain, syntax
from paddock_sandbox._evals.lease import Size
from paddock_sandbox._evals.project import Project
from paddock_sandbox._evals.tree import Tree


def recognize(service: str, **variables: str) -> plain.Plain | None:
    text = f"services:\n  default: {{image: app, {service}}}\n"
    return plain.recognize(Project(None, [text], variables))


def test_a_simple_service_needs_no_docker() -> None:
    settings = """command: sh -c 'echo $$A', init: true, x-local: true, network_mode: none, cpus: '0.5', mem_limit: 1.5gb, shm_size: 1g,
        environment: ['A=${A:-empty}', 'B=${B-unset}', 'C=$C.$D', D, E]"""
    env = {"A": "empty", "B": "", "C": ".d", "D": "d"}
    assert recognize(settings, A="", B="", D="d") == plain.Plain(
        "default", "app", Size(0.5, 1536), ["sh", "-c", "echo $A"], env, None, "1024Mi", False
    )


@pytest.mark.parametrize(
    "service",
    [
        "volumes: [./data:/data]",
        "user: nobody",
        "network_mode: host",
        "environment: {A: true}",
        "environment: {A: 0755}",
        "environment: {A: 1e3}",
        "environment: {A: 2024-01-01}",
        "environment: !reset {A: b}",
        "environment: {A: '${1}'}",
        "command: [sleep, 1]",
        "command: a && b",
        "command: []",
        "profiles: [debug]",
        "environment: {A: '${A:?needed}'}",
        "mem_limit: much",
        "deploy: {resources: {reservations: {memory: 1g}}}",
    ],
)
def test_other_services_are_left_to_compose(service: str) -> None:
    assert recognize(service) is None


@pytest.mark.parametrize(
    "text", ["services: [", "[]1", "text", "services: [a]", "services: {a: b}", "services: {a: {image: b, image: c}}", "a: &a [*a]"]
)
def test_a_broken_compose_file(text: str) -> None:
    with pytest.raises(InvalidError, match="Compose file"):
        syntax.documents(text)


def test_only_named_variables_leave_and_only_some_rebuild(monkeypatch: pytest.MonkeyPatch) -> None:
    text = """services:
      a: {image: "app:${TAG}", environment: [KEY, "LITERAL=$$ESCAPED"], ports: !reset []}
      b: {build: {args: {ARGUMENT: }}}"""
    for name in "TAG", "KEY", "LITERAL", "ESCAPED", "ARGUMENT", "UNRELATED":
        monkeypatch.setenv(name, "1")
    monkeypatch.setenv(access.VARIABLES, "TAG,KEY,ARGUMENT,UNRELATED")
    first = Project(None, [text], {"OF_TASK": "1"})
    assert set(first.environment) == {"TAG", "KEY", "ARGUMENT", "OF_TASK"}
    rebuilt = {name for name in first.environment if Project(None, [text], {name: "2"}).images() != first.images()}
    assert rebuilt == {"TAG", "ARGUMENT"}


def test_included_files_decide_the_images(tmp_path: Path) -> None:
    def images(tree: Tree) -> object:
        return Project(tree, ["include: [more.yaml]\nservices: {a: {image: app}}"], {}).images()

    (tmp_path / "more.yaml").write_text("services: {}")
    before = images(of_one_run := Tree(tmp_path))
    (tmp_path / "more.yaml").write_text("services: {b: {image: other}}")
    assert images(Tree(tmp_path)) != before
    assert images(of_one_run) == before


def test_logins_are_those_of_the_images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    helper = tmp_path / "docker-credential-test"
    helper.write_text("""#!/bin/sh\necho "{\\"Username\\": \\"helper\\", \\"Secret\\": \\"$(cat)\\"}"\n""")
    helper.chmod(0o755)
    auths = {"https://index.docker.io/v1/": {"auth": "aHViOmE6Yg=="}, "unused.example": {"auth": "YTpi"}}
    (tmp_path / "config.json").write_text(json.dumps({"auths": auths, "credHelpers": {"cloud.example:5000": "test"}}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    images = logins.base_images("ARG R=cloud.example:5000\nFROM --platform=x ${R}/a AS one\nfrom one\nFROM team/b\nFROM open.example/c")
    assert logins.find(images) == {"cloud.example:5000": ("helper", "cloud.example:5000"), "docker.io": ("hub", "a:b")}
    (tmp_path / "config.json").write_text('{"auths": {"docker.io": {"auth": "secret')
    with pytest.raises(InvalidError, match="cannot read the logins") as raised:
        logins.find(images)
    assert "secret" not in str(raised.value)


def test_a_build_names_all_its_images() -> None:
    text = "# syntax=front\nARG R=a S=${R}/b\nFROM \\\n ${S:-c} AS One\nCOPY --from=one / /\nCOPY --from=d / /\nRUN --mount=type=bind,from=e true"
    assert logins.base_images(text, {"R": "given"}) == ["given/b", "d", "e", "front"]


def test_values_are_those_of_compose() -> None:
    settings = "command: [echo, yes, =], environment: {A: 12:30, B: off, C: 12, D: '${X:-${Y:-inner}}', E: '${Z:+set}${X+set}', F: 5$}"
    found = recognize(settings, Z="1")
    assert found and found.args == ["echo", "yes", "="]
    assert found.env == {"A": "12:30", "B": "off", "C": "12", "D": "inner", "E": "set", "F": "5$"}


def project(root: Path, text: str, files: dict[str, str] | None = None) -> Project:
    """Returns a task in root/task. The names of `files` are relative to root."""
    for name, content in {"task/compose.yaml": text, **(files or {})}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(content)
    return Project(Tree(root / "task"), [text], {})


@pytest.mark.parametrize("name", ["PADDOCK_ANYTHING", "DOCKER_AUTH_CONFIG", "E2B_API_KEY"])
def test_no_task_gets_private_variables(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PADDOCK_API_KEY", "a-key-that-is-made-up")
    monkeypatch.setenv(name, "a-key-that-is-made-up")
    with pytest.raises(InvalidError, match=f"asks for {name}"):
        _ = project(tmp_path, f"services: {{a: {{build: {{args: [{name}]}}}}}}").environment
    with pytest.raises(InvalidError, match=f"asks for {name}"):
        access.check_task(tmp_path, {"steps": [{"verifier": {"env": {"A": f"${{{name}:-none}}"}}}]})
    assert project(tmp_path, f"services: {{a: {{image: '${{{name}:-none}}'}}}}").environment == {}
    monkeypatch.setenv(access.VARIABLES, name)
    with pytest.raises(InvalidError, match=f"lists {name}"):
        _ = project(tmp_path, "services: {}").environment


@pytest.mark.parametrize(
    ("text", "files"),
    [
        ("include: [more.yaml]", {"task/more.yaml": "services: {a: {environment: [TOKEN]}}"}),
        ("services: {a: {extends: {file: base.yaml, service: b}}}", {"task/base.yaml": "services: {b: {image: $TOKEN}}"}),
        ("services: {a: {image: $COPY}}", {"task/.env": "COPY=${TOKEN}"}),
        ("services: {a: {env_file: a.env}}", {"task/a.env": "TOKEN"}),
    ],
)
def test_variables_of_other_files_must_be_listed(text: str, files: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TOKEN", "secret")
    with pytest.raises(InvalidError, match="does not list: TOKEN"):
        _ = project(tmp_path, text, files).environment
    monkeypatch.setenv(access.VARIABLES, "PATH, TOKEN")
    listed = project(tmp_path, text, files)
    assert (listed.environment, listed.warnings()) == ({"TOKEN": "secret"}, [])


def test_the_list_of_variables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TOKEN", "secret")
    needs, settings = "services: {a: {image: $TOKEN}}", {"solution": {"env": {"A": "${TOKEN}"}}}
    monkeypatch.delenv(access.VARIABLES, raising=False)
    with pytest.raises(InvalidError, match="does not list: TOKEN"):
        _ = project(tmp_path, needs).environment
    with pytest.raises(InvalidError, match="does not list: TOKEN"):
        access.check_task(tmp_path, settings)
    has_default = project(tmp_path, "services: {a: {image: '${TOKEN:-app}'}}")
    assert has_default.environment == {} and "instead of your shell's TOKEN" in has_default.warnings()[0]
    assert project(tmp_path, needs, {"task/.env": "TOKEN=own"}).environment == {}


@pytest.mark.parametrize(
    "text",
    [
        "include: [../shared/compose.yaml]",
        "include: [link/compose.yaml]",
        "services: {a: {extends: {file: ../shared/compose.yaml, service: b}}}",
        "services: {a: {build: ../shared}}",
        "services: {a: {build: link}}",
        "services: {a: {build: {dockerfile: ../shared/Dockerfile}}}",
        "services: {a: {build: {additional_contexts: [more=../shared]}}}",
        "services: {a: {volumes: ['${DATA:-../shared}:/data']}}",
        "secrets: {a: {file: ../shared/Dockerfile}}",
    ],
)
def test_outside_files_need_permission(text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {"shared/compose.yaml": "services: {b: {image: app}}", "shared/Dockerfile": "FROM app", "other/file": ""}
    project(tmp_path, text, files)
    (tmp_path / "task/link").symlink_to("../shared")
    monkeypatch.setenv(access.DIRECTORIES, str(tmp_path / "other"))
    with pytest.raises(InvalidError, match="outside the task's directory"):
        _ = project(tmp_path, text).sources
    monkeypatch.setenv(access.DIRECTORIES, f"{tmp_path}/other{os.pathsep}{tmp_path}/shared")
    (sent,) = project(tmp_path, text).outside
    assert sent.is_relative_to(tmp_path / "shared")


def test_a_simple_service_cannot_build_from_an_absolute_path(tmp_path: Path) -> None:
    with pytest.raises(InvalidError, match="outside the task's directory"):
        plain.recognize(project(tmp_path, f"services: {{a: {{build: {tmp_path}}}}}"))


def test_a_harbor_task_cannot_link_to_a_context_outside(tmp_path: Path) -> None:
    project(tmp_path, "", {"shared/Dockerfile": "FROM app"})
    (tmp_path / "task/environment").symlink_to("../shared")
    with pytest.raises(InvalidError, match="outside the task's directory"):
        access.check_task(tmp_path / "task", {})


def test_ignored_settings_are_named(tmp_path: Path) -> None:
    task = project(tmp_path, "services: {a: {build: ., init: true}}", {"task/Dockerfile": "FROM app"})
    assert (one := plain.recognize(task))
    (line,) = plain.ignored(task, one)
    assert "ignored: init" in line


def test_outside_files_decide_the_images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(access.DIRECTORIES, str(tmp_path))
    text, shared = "include: [../shared/compose.yaml]", {"shared/compose.yaml": "services: {b: {build: b}}"}
    assert project(tmp_path, text, shared | {"shared/b/file": "1"}).images() != project(tmp_path, text, {"shared/b/file": "2"}).images()


def test_the_file_of_logins_is_never_sent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "home"))
    monkeypatch.setenv(access.DIRECTORIES, str(tmp_path))
    (tree,) = project(tmp_path, "services: {a: {build: ../home}}", {"home/config.json": "{}", "home/Dockerfile": ""}).outside.values()
    assert list(tree.names()) == tree.among(["Dockerfile", "config.json"]) == ["Dockerfile"]
    (tmp_path / "task/tests").symlink_to("../home")
    with pytest.raises(InvalidError, match="leads to your logins"):
        access.check_task(tmp_path / "task", {})


def test_services_follow_includes_extends_and_profiles(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = "include: [more.yaml]\nservices: {a: {extends: {file: more.yaml, service: default}}, debug: {profiles: [debug], mem_limit: 4g}}"
    files = {"task/more.yaml": "services: {default: {mem_limit: 1g}}"}
    assert plain.total_size(project(tmp_path, text, files)).memory == 2048
    monkeypatch.setenv("COMPOSE_PROFILES", "debug")
    assert plain.total_size(project(tmp_path, text)).memory == 6144


@pytest.mark.parametrize("text", ["include: [compose.yaml]", "services: {a: {extends: b}, b: {extends: a}}"])
def test_a_cycle_is_refused(text: str, tmp_path: Path) -> None:
    with pytest.raises(InvalidError, match="cycle"):
        _ = project(tmp_path, text).sources
