"""The API's objects. Generated from the OpenAPI documents by `make generate`; do not edit."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, kw_only=True)
class Artifact:
    """Describes the ext4 image of one or more templates."""

    artifact_id: str = ""
    """The ID of the artifact, which is a template's ext4 image. """
    content_key: str = ""
    """Digest of the build's inputs; builds with the same key share an artifact. """
    source_image_ref: str = ""
    """The container image, such as "registry.example/app:1". """
    source_image_digest: str = ""
    """The digest that the image's reference resolved to. """
    ext4_sha256: str = ""
    """SHA-256 of the ext4 image, in hex. """
    ext4_size_bytes: int = 0
    """Size of the ext4 image. """
    status: str = ""
    """BUILDING, READY, FAILED, CLEANUP_PENDING or DELETING. """
    last_error: str = ""
    """Why it last failed. """


@dataclass(frozen=True, kw_only=True)
class ChangeCounts:
    """The size of a Revision's diff, as its sandbox reported it."""

    files_changed: int = field(default=0, metadata={"json": "filesChanged"})
    """Number of files added, changed or deleted. """
    insertions: int = 0
    """Lines added. """
    deletions: int = 0
    """Lines removed. """


@dataclass(frozen=True, kw_only=True)
class CheckResult:
    """The result of a run's check command. It does not affect the run's status."""

    state: str = ""
    """The outcome, or running. """
    exit_code: int = field(default=0, metadata={"json": "exitCode"})
    """Not 0 only in the state failed. """
    milliseconds: int = 0
    """How long the command took. """
    output: str = ""
    """The last 8 KiB of the command's output, which is untrusted. In the state not_run it is the reason. """


@dataclass(frozen=True, kw_only=True)
class CommandInfo:
    """Describes a command in a sandbox. It never has the command's variables."""

    pid: int = 0
    """The process ID, with which the command can be watched or signaled. """
    command: list[str] = field(default_factory=list)
    """Program and arguments; a very long command is cut short, and then ends in "…". """
    cwd: str = ""
    """The directory in which it started. """
    exit: ExecExit | None = None
    """How it ended; absent while it runs. """


@dataclass(frozen=True, kw_only=True)
class ContentBlock:
    """A part of a message. Its only type is "text"."""

    type: str = ""
    """Always "text". """
    text: str = ""
    """The text. """


@dataclass(frozen=True, kw_only=True)
class Delivery:
    """The progress of saving a run's work."""

    state: str = ""
    """Its progress or outcome. """
    attempts: int = 0
    """Number of attempts so far. """
    error_code: str = field(default="", metadata={"json": "errorCode"})
    """Why the latest attempt failed. """
    revision: Revision | None = None
    """The saved work; in the state failed, the latest autosave, if there is one. """
    autosaved_at: str = field(default="", metadata={"json": "autosavedAt"})
    """The time as of which the work of a run in progress is saved. """
    autosave_error: str = field(default="", metadata={"json": "autosaveError"})
    """Why its last autosave failed. """


@dataclass(frozen=True, kw_only=True)
class Diff:
    """What a run changed, as its sandbox reported it. The Revision's bundle is authoritative."""

    files_changed: int = field(default=0, metadata={"json": "filesChanged"})
    """Number of files added, changed or deleted. """
    insertions: int = 0
    """Lines added. """
    deletions: int = 0
    """Lines removed. """
    files: list[FileDiff] = field(default_factory=list)
    """The first 200 files. """
    warning: str = ""
    """Describes work that could not be saved. """
    other_refs: list[str] = field(default_factory=list, metadata={"json": "otherRefs"})
    """Names the first 20 pieces of work outside the branch, such as heads/topic or stash/0. """
    other_ref_count: int = field(default=0, metadata={"json": "otherRefCount"})
    """Number of all pieces of work outside the branch. """
    unfinished: str = ""
    """A Git operation that the agent left in progress, such as rebase. """


@dataclass(frozen=True, kw_only=True)
class DirectoryEntry:
    """Describes a file in a sandbox. For a symbolic link, all fields but `name` describe its target, if that exists."""

    name: str = ""
    """The file's name, without its directory. """
    type: str = ""
    """"file", "directory" or "other". """
    size_bytes: int = 0
    """The file's size. """
    mode: str = ""
    """Permission bits in octal. """
    owner: str = ""
    """The user who owns it. """
    modified_at: str = ""
    """When it was last modified. """
    link_target: str = ""
    """Where a symbolic link points. """


@dataclass(frozen=True, kw_only=True)
class Downloads:
    """Says how a sandbox uses a recording. It allows no traffic: the network policy decides which domains the sandbox may ask for, and
    the recording only changes where the responses come from."""

    task: str
    """Names the sandbox's part of the recording, which is all that it can get. It has the form of a volume's name. """
    live: list[str] | None = None
    """Lists the domains that are reached as usual and never stored, such as a model's. A domain with an injection rule is always live. """
    internet_by_default: bool | None = None
    """Allows all domains, unless the request or the template sets internet access or has an allow list. """


@dataclass(frozen=True, kw_only=True)
class Durability:
    """Describes the copy of a sandbox, snapshot or volume in the object store, which survives the loss of its host."""

    status: str = ""
    """`DURABLE` for the latest state, `OUTDATED` for an earlier one, `PENDING` or `FAILED`. """
    as_of: str = ""
    """When the copied state was saved. """
    stored_bytes: int = 0
    """Size before compression; counts against the storage quota, except what it shares with the copies of its sandbox and snapshots. """
    memory: bool = False
    """The copy includes memory. """
    reason: str = ""
    """Why the latest state is not durable. """


@dataclass(frozen=True, kw_only=True)
class E2BOptions:
    """Options that give a sandbox the behavior of E2B's: - Its timeout is a deadline, which activity does not postpone. Traffic resumes
    it for at least five minutes. - Without `SandboxCreateRequest.wait`, its create waits as the master's master.e2b_wait says. -
    Commands and files default to the user "user" if the image has one, unless a security context names a user. The start command
    keeps the image's user. - The proxy reaches servers on its loopback interface, and answers 502 while it is paused or after it has
    terminated."""

    cube_sandbox: bool = False
    """Makes the timeout an idle timeout and the default user root, as CubeSandbox's SDK expects. """
    internet_by_default: bool = False
    """Allows internet access unless the request or the template sets `NetworkConfig.allowInternetAccess`. """
    pause_files_only: bool = False
    """Saves no memory when the timeout pauses the sandbox. """
    https_ports: list[int] = field(default_factory=list)
    """The ports to which the proxy speaks TLS, without verifying their certificates. """


@dataclass(frozen=True, kw_only=True)
class EgressSummary:
    """Describes a run's egress log."""

    blocked: list[str] = field(default_factory=list)
    """Has up to 10 entries of allowOut that would have allowed traffic that was blocked. """


@dataclass(frozen=True, kw_only=True)
class Entry:
    """A message or an agent record. A record that could break a client's JSON parser is sent as `recordBase64`, so that the other
    entries remain readable."""

    seq: int = 0
    """Its position, from 1 and without gaps. """
    source: str = ""
    """"system" for the prompt, "user" or "node". """
    kind: str = ""
    """"message", or the type of the record, such as "update" or "turnEnded". """
    turn_id: str = field(default="", metadata={"json": "turnId"})
    """The turn that it belongs to. """
    status: str = ""
    """For a user's message: queued, delivered or discarded. """
    content: list[ContentBlock] = field(default_factory=list)
    """The parts of a message. """
    record: Any = None
    """Untrusted JSON from the sandbox; its field "update" is an Agent Client Protocol session update. """
    record_base64: str = field(default="", metadata={"json": "recordBase64"})
    """Replaces `record` if that is not safe to parse as JSON. """
    truncated: bool = False
    """Only the Revision's history has the whole record. """
    created_at: str = field(default="", metadata={"json": "createdAt"})
    """When it was created. """


@dataclass(frozen=True, kw_only=True)
class Event:
    """Records a change of a sandbox, template, template job, host or run."""

    id: str = ""
    """A UUID. """
    sequence: int = 0
    """Position among all events; a later change of an object has a higher one. """
    cursor: str = ""
    """Continues after this event. """
    type: str = ""
    """The object's kind and its new state, such as "sandbox.terminated". """
    timestamp: str = ""
    """Time of the change, in RFC 3339. """
    subject: str = ""
    """ID of the object. """
    tenant: str = ""
    """Name of the object's owner; empty for a host. """
    tenant_id: str = ""
    """ID of that owner. """
    from_: str = field(default="", metadata={"json": "from"})
    """The previous state, if the state changed. """
    reason: str = ""
    """Why it changed, such as "request" or "timeout". """
    detail: dict[str, str] = field(default_factory=dict)
    """Further facts, such as template_id and host_id. """
    labels: dict[str, str] = field(default_factory=dict)
    """Of a sandbox, except while it starts, pauses, resumes or rolls back. """
    e2b_type: str = ""
    """The type in E2B's API, if that reports the change. """


@dataclass(frozen=True, kw_only=True)
class ExecExit:
    """The exit status of a command."""

    code: int = 0
    """The exit code; 0 means success. """
    signal: str = ""
    """Name of the signal that terminated the command, if any. """
    signal_number: int = 0
    """0 if there was no signal or its number is unknown. """
    reason: str = ""
    """Why it was killed, if known; starts with a keyword such as "oom". """
    incident_revision: int = 0
    """0 while the sandbox's host has noticed no incident, and changes with each one. A caller that follows the incidents need only read
    them when it does. """


@dataclass(frozen=True, kw_only=True)
class Failure:
    """Explains why a run, its delivery or a Workspace's operation failed."""

    code: str = ""
    """Stable identifier of the error. """
    message: str = ""
    """What failed. """
    remedy: str = ""
    """What to do about it. """


@dataclass(frozen=True, kw_only=True)
class FileDiff:
    """A file that a run added, changed or deleted."""

    path: str = ""
    """The file's path in the repository. """
    insertions: int = 0
    """Lines added. """
    deletions: int = 0
    """Lines removed. """
    binary: bool = False
    """It is not text. """
    patch: str = ""
    """A unified diff; absent if it is too large or was not recorded. """


@dataclass(frozen=True, kw_only=True)
class GPUSpec:
    """Asks for whole cards of one host. No other sandbox has them while the sandbox runs."""

    count: int = 0
    """Number of cards, up to 64; 0 means none. """
    types: list[str] = field(default_factory=list)
    """The acceptable models, such as "H100" or "A100-80GB"; empty means any. A card has a type if its name has all words of that type,
    in any case. """


@dataclass(frozen=True, kw_only=True)
class HealthCheck:
    """An image's HEALTHCHECK, with Docker's defaults filled in."""

    command: list[str] = field(default_factory=list)
    """The program and its arguments. """
    interval_ms: int = 0
    """The time between two attempts. """
    timeout_ms: int = 0
    """The timeout of one attempt. """
    start_period_ms: int = 0
    """The time from the start in which failures do not count. """
    start_interval_ms: int = 0
    """The time between two attempts in that period. """
    retries: int = 0
    """The number of failures after which the container is unhealthy. """


@dataclass(frozen=True, kw_only=True)
class Incident:
    """Something that Paddock or its surroundings did to a sandbox, once or several times."""

    kind: str = ""
    """crash, host_lost, host_disk_full, egress_proxy, resolver, upstream_proxy, memory_limit, disk_limit, process_limit, download_missed
    or download_failed. Later releases may add values. """
    subject: str = ""
    """The destination or the URL, if the incident concerns one. """
    detail: str = ""
    """What happened. """
    count: int = 0
    """How often it happened, at least. """
    first_at: str = ""
    """When it first happened or was noticed. """
    last_at: str = ""
    """When it last did. """


@dataclass(frozen=True, kw_only=True)
class Incidents:
    """Contains the incidents of a sandbox."""

    incidents: list[Incident] = field(default_factory=list)
    """In the order in which they became known. """
    incomplete: str = ""
    """Why the list may lack incidents; empty if it is complete. """
    now: str = ""
    """When the list was read, by the clock of the sandbox's host. """


@dataclass(frozen=True, kw_only=True)
class InjectRule:
    """Sets a header on a sandbox's HTTPS requests to a domain. The host adds it, so the sandbox never has its value. A rule allows no
    traffic."""

    domain: str
    """Such as example.com or *.example.com. """
    header: str
    """Name of the header to set, or ?NAME for a query parameter. """
    value: str = field(repr=False)
    """Text in which ${secrets.NAME} stands for a Secret. "Basic USER:PASSWORD" is sent in base64. The server encrypts literal text and
    returns it as ${sealed.DATA}, which is valid only in the same rule. """
    methods: list[str] | None = None
    """Limits the rule to these HTTP methods. """
    paths: list[str] | None = None
    """Limits the rule to these paths, each exact or a prefix followed by *. """


@dataclass(frozen=True, kw_only=True)
class Job:
    """An asynchronous build, redo or migration of a template."""

    job_id: str = ""
    """The job's ID. """
    template_id: str = ""
    """The template's ID. """
    request_id: str = ""
    """The request that started it. """
    attempt_no: int = 0
    """Counts the template's jobs, from 1. """
    retry_of_job_id: str = ""
    """The template's previous job. """
    operation: str = ""
    """CREATE, REDO or MIGRATE. """
    redo_mode: str = ""
    """ALL, NODES, FAILED_ONLY or FAILED_NODES. """
    redo_scope: list[str] = field(default_factory=list)
    """The hosts that a redo was limited to. """
    resume_phase: str = ""
    """The phase in which a redo started. """
    artifact_id: str = ""
    """The ID of the artifact, which is a template's ext4 image. """
    template_spec_fingerprint: str = ""
    """Digest of the template's settings, by which equal requests are recognized. """
    priority: int = 0
    """-100 to 100; higher is built first. """
    queue_position: int = 0
    """Set while PENDING; 1 is next. """
    queue_length: int = 0
    """Number of waiting jobs; set while PENDING. """
    status: str = ""
    """The job's status: PENDING, RUNNING, BUILT, and finally READY or FAILED. """
    phase: str = ""
    """The current step, such as PULLING, BUILDING_EXT4 or DISTRIBUTING. """
    progress: int = 0
    """Percent complete. """
    error_message: str = ""
    """Why it failed, or a warning about its result. """
    error_code: str = ""
    """The error code of a failure. """
    error_remedy: str = ""
    """The usual remedy for `error_code`. """
    expected_node_count: int = 0
    """Hosts that should get the template. """
    ready_node_count: int = 0
    """Hosts on which it is ready. """
    failed_node_count: int = 0
    """Hosts on which it failed. """
    template_status: str = ""
    """The template's status, such as READY or PARTIALLY_READY. """
    artifact_status: str = ""
    """The artifact's status, such as BUILDING or READY. """
    pull_total_bytes: int = 0
    """Size of the image's layers. """
    pull_downloaded_bytes: int = 0
    """How much of the layers has been pulled. """
    pull_total_layers: int = 0
    """Number of the image's layers. """
    pull_completed_layers: int = 0
    """Number of layers that have been pulled. """
    pull_speed_bps: int = 0
    """Speed of the pull, in bytes per second. """
    alias: str = ""
    """The alias that the template gets when it is ready. """
    source_image_ref: str = ""
    """The container image, such as "registry.example/app:1". """
    source_image_digest: str = ""
    """The digest that the image's reference resolved to. """
    artifact: Artifact | None = None
    """The ext4 image, once there is one. """
    phase_started_ms: dict[str, int] = field(default_factory=dict)
    """Start of each phase, in Unix milliseconds. """
    created_at: str = ""
    """When it was created. """
    updated_at: str = ""
    """When it last changed. """
    resources: TemplateResources | None = None
    """The size of each sandbox of the template. """
    warnings: list[str] = field(default_factory=list)
    """Describe the parts of the image's configuration that the template does not apply. """


@dataclass(frozen=True, kw_only=True)
class MCPServer:
    """A Model Context Protocol server that a run's agent may use."""

    name: str = ""
    """The name under which the agent sees it. """
    type: str = ""
    """stdio, http or sse; default: http with a url, else stdio. """
    command: str = ""
    """The program of a stdio server, in the sandbox. """
    args: list[str] = field(default_factory=list)
    """That program's arguments. """
    env: dict[str, str] = field(default_factory=dict, repr=False)
    """That program's variables. """
    url: str = ""
    """The address of an http or sse server. """
    headers: dict[str, str] = field(default_factory=dict, repr=False)
    """Headers of the requests to that address. """


@dataclass(frozen=True, kw_only=True)
class NamedVolume:
    """A disk with a size limit that outlives sandboxes. It is placed with the first sandbox that mounts it, and later sandboxes run on
    that host unless it is durable."""

    name: str = ""
    """Unique within its tenant. """
    tenant: str = ""
    """Name of its owner. """
    volume_id: str = ""
    """Names its data on the host; empty without a host. """
    status: str = ""
    """`AVAILABLE`, `IN_USE`, `LOST` or `DELETING`. """
    size_bytes: int = 0
    """Its size limit. """
    host_id: str = ""
    """The host that stores it; empty until a sandbox has mounted it. """
    sandbox_id: str = ""
    """The sandbox that holds it. """
    created_at: str = ""
    """When it was created. """
    durable: Durability | None = None
    """Describes its copy in the object store. It is absent if there is none. """
    version: str = ""
    """Names its durable copy, for read-only mounts. """


@dataclass(frozen=True, kw_only=True)
class NamedVolumeMount:
    """Mounts a NamedVolume in a sandbox. Its top directory starts empty, owned by root with mode 1777."""

    name: str
    """The volume's name. """
    path: str
    """Absolute path in the sandbox; empty with `downloads`. """
    read_only: bool | None = None
    """Mounts a stored version, which never changes. Any number of sandboxes can do so, on any host, and none of them holds the volume. """
    version: str | None = None
    """Selects the version of a read-only mount; empty means the latest state. In a response it is the version that the sandbox sees. """
    size_bytes: int | None = None
    """Creates a missing volume of this size together with the sandbox. A create that waits for quota then holds none of it, and one that
    fails leaves no volume. """
    downloads: Downloads | None = None
    """Makes the volume a recording of the sandbox's downloads, which the sandbox itself cannot see. A writable mount records, and a
    read-only mount replays. A sandbox has at most one recording. """


@dataclass(frozen=True, kw_only=True)
class NetworkConfig:
    """A sandbox's network policy. Outbound traffic is denied unless the policy allows it. Of two entries that match, the more specific
    one wins: a name is more specific than a network, and a denial wins a tie."""

    allow_internet_access: bool | None = field(default=None, metadata={"json": "allowInternetAccess"})
    """Allows all public addresses. The default is false. """
    allow_out: list[str] | None = field(default=None, metadata={"json": "allowOut"})
    """Lists domains (including wildcards such as *.example.com), NAME:PORT for one TCP port, IPv4 addresses and CIDR blocks. Private
    addresses must be listed explicitly. """
    deny_out: list[str] | None = field(default=None, metadata={"json": "denyOut"})
    """Destinations to deny, in the form of `allowOut` but without ports. """
    inject: list[InjectRule] | None = None
    """Sets headers on HTTPS requests. Templates and builds cannot have such rules. """
    rules: list[Any] | None = None
    """CubeSandbox's list. The server translates it to `inject`, and rejects rules that have no exact equivalent. """
    allow_public_traffic: bool | None = field(default=None, metadata={"json": "allowPublicTraffic"})
    """Lets anyone reach the sandbox's ports through the proxy. The default is true. If it is false, the proxy requires the sandbox's
    traffic token, and the guest API requires its access token. """
    mask_request_host: str | None = field(default=None, metadata={"json": "maskRequestHost"})
    """Replaces the Host header of proxied requests. ${PORT} in it expands to the port. By default the header is unchanged. """


@dataclass(frozen=True, kw_only=True)
class PendingHost:
    """A host that has not removed an artifact yet. The master retries until the host has, or until an operator removes the host."""

    node_id: str = ""
    """The host's ID. """
    reason: str = ""
    """Why it has not. """


@dataclass(frozen=True, kw_only=True)
class Publication:
    """The progress of pushing a run's Revision and opening its pull request."""

    state: str = ""
    """pending, published or failed. """
    branch: str = ""
    """The pull request's branch. """
    url: str = ""
    """The pull request's web page. """
    number: int = 0
    """The pull request's number. """
    commit_id: str = field(default="", metadata={"json": "commitId"})
    """The commit that was pushed. """
    error: Failure | None = None
    """Why publishing failed. """
    waiting: Failure | None = None
    """The outage or rate limit that a pending publication waits out. """


@dataclass(frozen=True, kw_only=True)
class Replica:
    """The copy of a template on one host."""

    node_id: str = ""
    """The host's ID. """
    node_ip: str = ""
    """The host's IP address. """
    instance_type: str = ""
    """The host type, such as "cubebox". """
    status: str = ""
    """READY, or FAILED in every other phase. """
    phase: str = ""
    """Such as PENDING, DISTRIBUTING, SNAPSHOTTING, READY or FAILED. """
    artifact_id: str = ""
    """The ID of the artifact, which is a template's ext4 image. """
    last_job_id: str = ""
    """The job that last worked on it. """
    last_error_phase: str = ""
    """DISTRIBUTING or SNAPSHOTTING, after a failure. """
    cleanup_required: bool = False
    """It is not ready, so the host may have leftovers. """
    error_message: str = ""
    """Why it last failed. """


@dataclass(frozen=True, kw_only=True)
class Resources:
    """An amount of a host's capacity."""

    milli_cpu: int = 0
    """Thousandths of a core. """
    mem_bytes: int = 0
    """Memory in bytes. """
    disk_bytes: int = 0
    """Disk space in bytes. """
    slots: int = 0
    """Number of sandboxes. """
    gpus: int = 0
    """Number of whole cards. """


@dataclass(frozen=True, kw_only=True)
class Revision:
    """The verified work of a run."""

    id: str = ""
    """The Revision's ID. """
    base_commit_id: str = field(default="", metadata={"json": "baseCommitId"})
    """The commit that the run started from. """
    final_commit_id: str = field(default="", metadata={"json": "finalCommitId"})
    """The commit that has its work. """
    ref: str = ""
    """The bundle's only ref. """
    bundle: StoredObject | None = None
    """A Git bundle of the commits after the base; omitted if nothing changed. """
    history: StoredObject
    """All records of the session, one JSON object per line. """
    changes: ChangeCounts | None = None
    """The size of its diff; absent for an autosave, and if the sandbox reported none. """
    autosaved_at: str = field(default="", metadata={"json": "autosavedAt"})
    """Set if the run could not deliver. The Revision has its work as of that time. """


@dataclass(frozen=True, kw_only=True)
class RunInfo:
    """One agent session and what it delivered. Its Workspace is not shown."""

    id: str = ""
    """The run's ID. """
    project_id: str = field(default="", metadata={"json": "projectId"})
    """The Project's ID. """
    kind: str = ""
    """Whether it belongs to an issue or a workflow, or stands alone. """
    subject_id: str = field(default="", metadata={"json": "subjectId"})
    """The issue or workflow. """
    actor_user_id: str = field(default="", metadata={"json": "actorUserId"})
    """The user who requested it. """
    executor_type: str = field(default="", metadata={"json": "executorType"})
    """Always "agent". """
    executor_id: str = field(default="", metadata={"json": "executorId"})
    """The agent: a plugin's ID, or agent/NAME. """
    base_ref: str = field(default="", metadata={"json": "baseRef"})
    """The ref that it started from. """
    status: str = ""
    """Its progress or outcome. """
    phase: str = ""
    """The current step, which is "done" once it has been cleaned up. """
    thread_state: str = field(default="", metadata={"json": "threadState"})
    """The state of its conversation. """
    end_reason: str = field(default="", metadata={"json": "endReason"})
    """Why the session ended, such as user_ended, cancelled or agent_failed. """
    error_code: str = field(default="", metadata={"json": "errorCode"})
    """Why the server gave up on the run, such as sandbox_lost. """
    residual: bool = False
    """The sandbox may still be running. """
    delivery: Delivery
    """Whether its work is saved. """
    publication: Publication | None = None
    """Its pull request, if publishing was requested. """
    version: int = 0
    """Increases when it changes. """
    created_at: str = field(default="", metadata={"json": "createdAt"})
    """When it was created. """
    check_result: CheckResult | None = field(default=None, metadata={"json": "checkResult"})
    """Absent until the check starts or the run settles. """
    ended_at: str = field(default="", metadata={"json": "endedAt"})
    """When its outcome became final. """
    prompt: str = ""
    """The agent's task; a Run has its first 200 bytes, and the thread's first entry all of it. """
    repository: str = ""
    """An https URL, or paddock-upload://SHA256. """
    repository_name: str = field(default="", metadata={"json": "repositoryName"})
    """Shown instead of the URL, such as an upload's directory. """
    ref: str = ""
    """A branch; default HEAD. """
    credential: str = ""
    """A Git credential's name; default: the one for the repository's host. """
    agent: str = ""
    """An agent's name; default: the only one. """
    model: str = ""
    """A model's name; default: the only one that the agent supports. """
    template: str = ""
    """The sandbox's template, which needs git; default: controller.template. """
    cpu_millis: int = field(default=0, metadata={"json": "cpuMillis"})
    """Thousandths of a core; default: controller.cpu_millis. """
    memory_bytes: int = field(default=0, metadata={"json": "memoryBytes"})
    """The sandbox's memory; default: controller.memory_mib. """
    network: NetworkConfig | None = None
    """The agent's network policy; the model and the repository need no rule. """
    mcp: RunMCP | None = None
    """Servers for the agent. """
    token_budget: int = field(default=0, metadata={"json": "tokenBudget"})
    """The most input and output tokens; the model's budget is the default and the maximum. """
    resume: str = ""
    """ID of a run to continue, which supplies every unset field except prompt and keepOpen. """
    keep_open: bool = field(default=False, metadata={"json": "keepOpen"})
    """Wait for messages after the agent has answered, instead of ending. """
    timeout_seconds: int = field(default=0, metadata={"json": "timeoutSeconds"})
    """Stops the agent this long after the start of its session. """
    publish: RunPublish | None = None
    """When the run completes, open or update a draft pull request. """
    git_name: str = field(default="", metadata={"json": "gitName"})
    """The author's name in the agent's commits. """
    git_email: str = field(default="", metadata={"json": "gitEmail"})
    """The author's email address in the agent's commits. """
    check: str = ""
    """A shell command that runs on the saved work; see checkResult. """
    check_timeout_seconds: int = field(default=0, metadata={"json": "checkTimeoutSeconds"})
    """Timeout of `check`; default 900, at most 3600. """
    no_conversation: bool = field(default=False, metadata={"json": "noConversation"})
    """With resume, the agent does not get the earlier conversation. """
    disk_bytes: int = field(default=0, metadata={"json": "diskBytes"})
    """Size of the writable layer; default: the template's. """
    silence_timeout_seconds: int = field(default=0, metadata={"json": "silenceTimeoutSeconds"})
    """How long the agent may be silent in a turn; default: controller.silence_timeout. """
    setup: RunSetup | None = None
    """How to install dependencies before the agent starts. """
    start: str = ""
    """A shell command that starts services, with sudo; default: the repository's .paddock/start.sh. """
    start_optional: str = field(default="", metadata={"json": "startOptional"})
    """Runs before start, and only warns if it fails or does not end. """
    agent_version: str = field(default="", metadata={"json": "agentVersion"})
    """The version of the agent's package. """
    sandbox_id: str = field(default="", metadata={"json": "sandboxId"})
    """Its sandbox in the sandbox API; it stays after the sandbox has ended. """
    base_commit_id: str = field(default="", metadata={"json": "baseCommitId"})
    """The starting commit, once the repository is checked out. """
    usage: RunUsage
    """Its use of the model. """
    error: Failure | None = None
    """Set if the run, its delivery or the latest attempt to deliver failed. """
    warning: Failure | None = None
    """Set while the run is in progress and its model requests fail. """
    setup_status: str = field(default="", metadata={"json": "setupStatus"})
    """running, succeeded, cached or failed; unavailable if the template's guest is too old to run a setup; and empty if the run has
    none. """
    egress: EgressSummary | None = None
    """Absent if its egress log is empty. """


@dataclass(frozen=True, kw_only=True)
class RunMCP:
    """Lists the Model Context Protocol servers of a run's agent."""

    servers: list[MCPServer] = field(default_factory=list)
    """An empty list removes those of a resumed run. """


@dataclass(frozen=True, kw_only=True)
class RunPublish:
    """Makes a run open or update a draft pull request when it completes."""

    allow_ci_changes: bool | None = field(default=None, metadata={"json": "allowCiChanges"})
    """Publish even if the run changed CI configuration; a resumed run does not inherit it. """
    disabled: bool | None = None
    """Do not publish, although the resumed run did. """
    branch: str | None = None
    """Names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID. """
    allow_confidential: bool | None = field(default=None, metadata={"json": "allowConfidential"})
    """Publishes a run that works on a confidential issue. """


@dataclass(frozen=True, kw_only=True)
class RunSetup:
    """Configures how a run prepares its sandbox before the agent starts."""

    command: str | None = None
    """A shell command; default: the repository's .paddock/setup.sh. """
    network: NetworkConfig | None = None
    """Merged into the run's policy while setup runs. """
    no_cache: bool | None = field(default=None, metadata={"json": "noCache"})
    """Run it even if it is cached, and replace its cached files. """
    disabled: bool | None = None
    """Run no setup, and not the repository's start script. """


@dataclass(frozen=True, kw_only=True)
class SandboxInfo:
    """An isolated environment that runs on one host."""

    sandbox_id: str = ""
    """The sandbox's ID. """
    name: str = ""
    """Its name, if it was created with one; another sandbox may have it once this one terminates. """
    tenant: str = ""
    """Name of its owner. """
    status: str = ""
    """ALLOCATING, STARTING, RUNNING, PAUSING, PAUSED, RESUMING, ROLLING_BACK, TERMINATING or TERMINATED. """
    host_id: str = ""
    """The host's ID. """
    template_id: str = ""
    """The template's ID. """
    sandbox_ip: str = ""
    """The sandbox's IP address, reachable only from its host. """
    milli_cpu: int = 0
    """CPU in thousandths of a core. """
    mem_bytes: int = 0
    """Memory in bytes. """
    disk_bytes: int = 0
    """Size of the writable layer. """
    gpus: int = 0
    """Number of cards that it has while it runs. """
    labels: dict[str, str] = field(default_factory=dict)
    """Its labels, by which lists can filter. """
    reason: str = ""
    """Why it ended, or why its last pause or resume failed. """
    created_at: str = ""
    """When it was created. """
    end_at: str = ""
    """When the idle timeout expires, or the retention after it, unless there is activity. """
    generation: int = 0
    """Increases with each pause, resume and rollback. """
    timeout: int = 0
    """Idle timeout in seconds; -1 means none. """
    on_timeout: str = ""
    """What the timeout does: `kill` or `pause`. """
    auto_resume: bool = False
    """A request through the proxy resumes it from any pause, and a command or a file transfer from a pause on timeout. """
    driver: str = ""
    """The runtime: runsc, oci or microvm. """
    snapshot_id: str = ""
    """The snapshot it was created from. """
    memory: bool = False
    """Its saved state includes memory. """
    kept_bytes: int = 0
    """Size of its saved state while it is paused. """
    cube_network_config: NetworkConfig | None = None
    """Its network policy. """
    exposed_ports: list[int] = field(default_factory=list)
    """The ports that the proxy may reach; only the guest's, 49983, if it exposes none, and empty if it exposes all. """
    unreachable: bool = False
    """Set while its host sends no heartbeats. `status` is then the last known state: the sandbox may still run, and continues if the
    host returns. """
    phase: str = ""
    """Refines `status` with why the sandbox has it: starting, running, rolling_back, idling, idle, idle_moving, waking, moving, pausing,
    paused, timed_out, crashed, damaged, stored, resuming, terminating or terminated. Later releases may add values. """
    moving: bool = False
    """Set while a drain has paused the sandbox to resume it on another host. """
    evicted: bool = False
    """Set while a paused sandbox is only in the object store, because its host needed the disk space. """
    idle_pause_ms: int = 0
    """The value from its create, or 0 if it has no idle pause. """
    throwaway: bool = False
    """Set if its files need not last, so that a crash ends it. """
    idle: bool = False
    """Set from the start of an idle pause until the sandbox runs again. Any use wakes it, and its timeout keeps running. """
    named_volumes: list[NamedVolumeMount] = field(default_factory=list)
    """The volumes that it was created with. """
    envd_access_token: str = field(default="", repr=False)
    """Authenticates to the guest API; returned by a create, and otherwise only on request. """
    traffic_access_token: str = field(default="", repr=False)
    """Authenticates to the proxy; returned like `envd_access_token`. """
    shm_bytes: int = 0
    """Size of /dev/shm; set only when one sandbox is inspected. """
    start_exit: StartExit | None = None
    """How the start command exited, if it has; set only when one sandbox is inspected. """
    e2b: E2BOptions | None = None
    """The E2B options of its create; set only when one sandbox is inspected. """
    annotations: dict[str, str] = field(default_factory=dict)
    """Those of its create; set only when one sandbox is inspected with its tokens. """
    durable: Durability | None = None
    """Describes its copy in the object store. It is absent if there is none. """


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """The saved state of a sandbox, stored on that sandbox's host."""

    snapshot_id: str = ""
    """The snapshot's ID. """
    tenant: str = ""
    """Name of its owner. """
    name: str = ""
    """Its name, which stands for its ID unless another snapshot of the tenant has it too. """
    status: str = ""
    """Such as CREATING, READY or FAILED. """
    sandbox_id: str = ""
    """The sandbox that it was taken of. """
    template_id: str = ""
    """The template's ID. """
    host_id: str = ""
    """The host's ID. """
    driver: str = ""
    """The runtime: runsc, oci or microvm. """
    memory: bool = False
    """The snapshot includes memory. """
    size_bytes: int = 0
    """Its size on the host; pages that snapshots share count for the oldest. """
    error: str = ""
    """Why it failed, or the unrepaired damage of a READY snapshot. """
    created_at: str = ""
    """When it was created. """
    durable: Durability | None = None
    """Describes its copy in the object store. It is absent if there is none. """


@dataclass(frozen=True, kw_only=True)
class StartExit:
    """The result of a sandbox's start command."""

    exit_code: int = 0
    """The exit code; -1 if it is unknown. """
    signal: str = ""
    """Name of the signal that terminated the command, if any. """
    ended_at: str = ""
    """When it exited. """


@dataclass(frozen=True, kw_only=True)
class StoredObject:
    """An object in the operator's store."""

    key: str = ""
    """Its key in the store. """
    size_bytes: int = field(default=0, metadata={"json": "sizeBytes"})
    """Size of the content. """
    sha256: str = ""
    """SHA-256 of the content, in hex. """


@dataclass(frozen=True, kw_only=True)
class Template:
    """A root file system and settings from which sandboxes start."""

    template_id: str = ""
    """The template's ID. """
    alias: str = ""
    """A name that stands for its ID. """
    display_name: str = ""
    """Legacy name of `alias`. """
    tenant: str = ""
    """Name of its owner; empty for the operator's tenant, and hidden from other tenants. """
    shared: bool = False
    """Every tenant may use it. """
    driver: str = ""
    """The runtime of its sandboxes; empty for each host's default. """
    distribution: str = ""
    """`on_demand`, or empty for an eager template. """
    instance_type: str = ""
    """The host type, such as "cubebox". """
    version: str = ""
    """Always "v2". """
    status: str = ""
    """Such as READY, PARTIALLY_READY, FAILED or DELETING. """
    last_error: str = ""
    """Why it last failed. """
    artifact_id: str = ""
    """The ID of the artifact, which is a template's ext4 image. """
    created_at: str = ""
    """When it was created. """
    image_info: str = ""
    """Its source image, as reference@digest. """
    job_id: str = ""
    """The job that produced it. """
    storage_backend: str = ""
    """The artifact's store: "dir" or "s3". """
    pending_hosts: list[PendingHost] = field(default_factory=list)
    """Set while the status is DELETING. """
    replicas: list[Replica] = field(default_factory=list)
    """Its copies on hosts. """
    create_request: Any = None
    """Its stored settings; only with include_request. """
    size_bytes: int = 0
    """The size of its artifact. """
    tags: list[str] = field(default_factory=list)
    """The NAME:TAG references that the caller's tenant has given to it. """
    is_image: bool = False
    """Set if it stands for a container image, and has no start command or probe of its own: it was built for a pull or a create from an
    image, with `BuildSpec.as_image`, or with `CommitRequest.image`. """
    requested_alias: str = ""
    """The alias that a running or failed build has asked for. A template gets its alias only when it is ready. """
    resources: TemplateResources | None = None
    """The size of each of its sandboxes. """
    image_config: TemplateImage | None = None
    """Its image's accounts and health check; only with include_request. """


@dataclass(frozen=True, kw_only=True)
class TemplateImage:
    """Describes the accounts of a template's image, and its settings as a dev container."""

    user: str = ""
    """As after USER; empty means root. """
    users: dict[str, int] = field(default_factory=dict)
    """Up to 500 uids by name; only if a build made the image. """
    devcontainer_metadata: str = ""
    """The label devcontainer.metadata. """
    labels: dict[str, str] = field(default_factory=dict)
    """The image's labels, unless a build without `BuildSpec.as_image` made it. """
    stop_signal: str = ""
    """Its STOPSIGNAL, with the same exception. """
    health_check: HealthCheck | None = None
    """The HEALTHCHECK of a converted image, which sandboxes do not run. That of a Dockerfile becomes the template's probe instead,
    except with `BuildSpec.as_image`. """


@dataclass(frozen=True, kw_only=True)
class TemplateResources:
    """The resources of each sandbox of a template, with units and defaults resolved. A create can override those that the template does
    not set, or for which it has a maximum."""

    milli_cpu: int = 0
    """CPU in thousandths of a core. """
    mem_bytes: int = 0
    """Memory in bytes. """
    disk_bytes: int = 0
    """Size of the writable layer. """
    shm_bytes: int = 0
    """Size of /dev/shm. """
    max_milli_cpu: int = 0
    """The most CPU that a sandbox may request; 0 if no maximum is declared. """
    max_mem_bytes: int = 0
    """The most memory that a sandbox may request; 0 if no maximum is declared. """
    gpu: GPUSpec | None = None
    """The cards of a sandbox whose create names none. """


@dataclass(frozen=True, kw_only=True)
class RunUsage:
    """A run's cumulative model usage."""

    input_tokens: int = field(default=0, metadata={"json": "inputTokens"})
    """Tokens sent to the model. """
    output_tokens: int = field(default=0, metadata={"json": "outputTokens"})
    """Tokens that the model generated. """
    requests: int = 0
    """Number of model requests. """
    estimated_tokens: int = field(default=0, metadata={"json": "estimatedTokens"})
    """How many of the input and output tokens are estimated from the size of the text, because the model reported no count, as for a
    cancelled request. """


@dataclass(frozen=True, kw_only=True)
class WaitingCreates:
    """A group of equal creates that wait for capacity or quota in one master."""

    tenant: str = ""
    """The tenant that they belong to. """
    caller: str = ""
    """The key under which creates take turns. """
    template_id: str = ""
    """The template's ID. """
    count: int = 0
    """Number of creates in the group. """
    resources: Resources
    """Resources of each create; for a batch, of all its sandboxes. """
    since: str = ""
    """When the first began to wait. """
    code: str = ""
    """The fault that the first would get now. """
    reason: str = ""
    """The message of that fault. """
    held_hosts: int = 0
    """Hosts that are kept free of smaller creates for the first. """
