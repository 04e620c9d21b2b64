"""Creates a batch, rolls a sandbox back and runs an agent. Run generate.sh first."""

import argparse
import base64
import io
import json
import os
import sys
import time
import uuid

import paddock_master as master
import paddock_workspace as workspace
from paddock_master import models
from paddock_master.api.lifecycle import (
    delete_cube_snapshot,
    post_cube_sandbox_rollback,
    post_cube_sandbox_snapshot,
)
from paddock_master.api.sandboxes import (
    get_cube_sandbox_files,
    post_cube_sandbox_batch,
    post_cube_sandbox_exec,
    post_cube_sandbox_revoke,
    put_cube_sandbox_files,
)
from paddock_master.types import File
from paddock_workspace.api.files import (
    get_api_v1_tenants_tenant_runs_run_revision_diff as get_diff,
)
from paddock_workspace.api.runs import get_api_v1_tenants_tenant_runs_run as get_run
from paddock_workspace.api.runs import post_api_v1_tenants_tenant_runs as start_run
from paddock_workspace.models import Diff, Refusal, Run, StartRunRequest


def expect[T](kind: type[T], value: object) -> T:
    """Returns value as a kind, or exits. A failed call returns its error's body."""
    if isinstance(value, models.Envelope | models.ExecEvent | Refusal) and value.error:
        sys.exit(f"{value.error.code}: {value.error.message}\n{value.error.remedy}")
    if not isinstance(value, kind):
        sys.exit(f"expected {kind.__name__}, got {value!r}")
    return value


def shell(client: master.AuthenticatedClient, sandbox: str, script: str) -> str:
    """Runs a script, and returns its output."""
    request = models.ExecRequest(sandbox_id=sandbox, command=["sh", "-c", script])
    lines = expect(str, post_cube_sandbox_exec.sync(client=client, body=request))
    output = b""
    for line in filter(None, lines.split("\n")):
        event = expect(models.ExecEvent, models.ExecEvent.from_dict(json.loads(line)))
        output += base64.b64decode(event.stdout or event.stderr or "")
        if event.exit_ and event.exit_.code == 0:
            return output.decode().strip()
    sys.exit(f"{script} failed: {output!r}")


def roll_back(client: master.AuthenticatedClient, sandbox: str) -> None:
    """Deletes a file, and gets it back from a snapshot."""
    path, note = "/tmp/note", File(io.BytesIO(b"The answer is 42"))
    written = put_cube_sandbox_files.sync(
        client=client, sandbox_id=sandbox, path=path, body=note
    )
    expect(models.FileAnswer, written)
    request = models.SnapshotRequest(sandbox_id=sandbox)
    saved = expect(
        models.SnapshotAnswer,
        post_cube_sandbox_snapshot.sync(client=client, body=request),
    )
    snapshot = expect(models.Snapshot, saved.snapshot).snapshot_id
    try:
        shell(client, sandbox, f"rm {path}")
        rollback = models.RollbackRequest(sandbox_id=sandbox, snapshot_id=snapshot)
        restored = post_cube_sandbox_rollback.sync(client=client, body=rollback)
        expect(models.SandboxAnswer, restored)
        file = get_cube_sandbox_files.sync(client=client, sandbox_id=sandbox, path=path)
        print("After the rollback:", expect(File, file).payload.read().decode())
    finally:
        delete = models.SnapshotDeleteRequest(snapshot_id=snapshot)
        expect(models.Envelope, delete_cube_snapshot.sync(client=client, body=delete))


def use_batch(client: master.AuthenticatedClient) -> None:
    """Creates two sandboxes in one call, uses them, and deletes them."""
    batch_id = str(uuid.uuid4())
    request = models.SandboxBatchRequest(
        request_id=batch_id, template_id="base", count=2
    )
    try:
        batch = post_cube_sandbox_batch.sync(client=client, body=request)
        results = expect(models.SandboxBatchAnswer, batch).data
        sandboxes = [expect(str, result.sandbox_id) for result in results]
        for n, sandbox in enumerate(sandboxes, 1):
            print(f"Sandbox {n}:", shell(client, sandbox, f"echo $(({n} * 21))"))
        roll_back(client, sandboxes[0])
    finally:
        # Revoking deletes the sandboxes even if the response with their IDs was lost.
        revoke = models.SandboxRevokeRequest(create_request_id=batch_id)
        expect(
            models.Envelope, post_cube_sandbox_revoke.sync(client=client, body=revoke)
        )


def run_agent(
    client: workspace.AuthenticatedClient, tenant: str, request: StartRunRequest
) -> None:
    """Starts a run, waits for it, and lists the files that it changed."""
    key = str(uuid.uuid4())
    run = expect(
        Run, start_run.sync(tenant, client=client, body=request, idempotency_key=key)
    )
    print("Started run", run.id)
    while run.phase != "done":
        time.sleep(1)
        run = expect(Run, get_run.sync(tenant, run.id, client=client))
    if run.error or run.status != "completed":
        sys.exit(
            f"Run {run.status}: {run.error.message if run.error else run.end_reason}"
        )
    for file in expect(Diff, get_diff.sync(tenant, run.id, client=client)).files:
        print(f"{file.path}: +{file.insertions} -{file.deletions}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("repository", help="the https URL of a Git repository")
    parser.add_argument("prompt", help="the agent's task")
    parser.add_argument("--tenant", default="default", help="the API key's tenant")
    args = parser.parse_args()
    address = os.environ.get("PADDOCK_ADDRESS", "http://127.0.0.1:8089")
    key = os.environ["E2B_API_KEY"]

    with master.AuthenticatedClient(address, token=key) as client:
        use_batch(client)
    with workspace.AuthenticatedClient(address, token=key) as runs:
        request = StartRunRequest(repository=args.repository, prompt=args.prompt)
        run_agent(runs, args.tenant, request)


if __name__ == "__main__":
    main()
