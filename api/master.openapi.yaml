openapi: 3.1.0
info:
  title: Paddock master
  description: The control plane of templates, sandboxes and hosts.
  version: "1"
paths:
  /cube/audit:
    get:
      operationId: getCubeAudit
      tags:
        - audit
      summary: List audit log entries, newest first.
      parameters:
        - name: subject
          in: query
          description: filter by template, alias, sandbox or host
          required: false
          schema:
            type: string
        - name: action
          in: query
          description: filter by the start of the action, such as sandbox.
          required: false
          schema:
            type: string
        - name: actor
          in: query
          description: filter by the start of the actor, such as a key's ID
          required: false
          schema:
            type: string
        - name: q
          in: query
          description: filter by a part of the subject, action, actor, request ID or detail, in any case
          required: false
          schema:
            type: string
        - name: since
          in: query
          description: filter by earliest time, in RFC 3339
          required: false
          schema:
            type: string
        - name: until
          in: query
          description: omit entries at or after this time
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next_cursor from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AuditAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/egress:
    get:
      operationId: getCubeEgress
      tags:
        - secrets
      summary: Get how new network policies enforce domains.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EgressSettings"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/endpoints:
    get:
      operationId: getCubeEndpoints
      tags:
        - overview
      summary: Returns the address at which clients reach the proxy.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EndpointsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/installation:
    get:
      operationId: getCubeInstallation
      tags:
        - installation
      summary: Get the installation's ID and format, the versions that are running, and the reasons why nothing is deleted.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/InstallationResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/installation/finalize:
    post:
      operationId: postCubeInstallationFinalize
      tags:
        - installation
      summary: Allow formats that the previous release cannot read.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/InstallationResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/installation/processes:
    post:
      operationId: postCubeInstallationProcesses
      tags:
        - installation
      summary: Report a process's version. For controllers.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ProcessReport"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/installation/recover:
    post:
      operationId: postCubeInstallationRecover
      tags:
        - installation
      summary: Adopt durable state that is newer than the database, and allow deletions again.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RecoverRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RecoverResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/key:
    post:
      operationId: postCubeKey
      tags:
        - tenants
      summary: Create an API key. Only this response contains its secret.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/KeyCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/KeyResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/key/revoke:
    post:
      operationId: postCubeKeyRevoke
      tags:
        - tenants
      summary: Revoke an API key on every server at once.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/KeyRevokeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/KeyResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/keys:
    get:
      operationId: getCubeKeys
      tags:
        - tenants
      summary: List API keys by ID.
      parameters:
        - name: tenant
          in: query
          description: filter by tenant
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/KeyListResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/lookup:
    get:
      operationId: getCubeLookup
      tags:
        - overview
      summary: Find the objects of any kind that have an ID or name.
      parameters:
        - name: q
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LookupResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/rootfs-artifact:
    get:
      operationId: getCubeRootfsArtifact
      tags:
        - templates
      summary: Returns an artifact's metadata.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: link
          in: query
          description: "true: include a temporary download link"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/route:
    get:
      operationId: getCubeRoute
      tags:
        - lifecycle
      summary: Get a sandbox's route. For proxies.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RouteAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /cube/route/events:
    get:
      operationId: getCubeRouteEvents
      tags:
        - lifecycle
      summary: Wait for route changes after a position in the feed. For proxies.
      parameters:
        - name: feed
          in: query
          description: the value of feed from the last response; omit it at first
          required: false
          schema:
            type: string
        - name: after
          in: query
          description: the value of next from the last response
          required: false
          schema:
            type: integer
        - name: wait
          in: query
          description: seconds to wait for a change, at most 30
          required: false
          schema:
            type: integer
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RouteEvents"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /cube/route/wake:
    post:
      operationId: postCubeRouteWake
      tags:
        - lifecycle
      summary: Resume a paused sandbox because it received traffic. For proxies.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/WakeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RouteAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /cube/sandbox:
    delete:
      operationId: deleteCubeSandbox
      tags:
        - sandboxes
      summary: Delete a sandbox and wait until it is gone.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeSandbox
      tags:
        - sandboxes
      summary: Create a sandbox and wait until it is usable.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/activity:
    post:
      operationId: postCubeSandboxActivity
      tags:
        - lifecycle
      summary: Report sandbox activity. For proxies.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ActivityRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /cube/sandbox/batch:
    post:
      operationId: postCubeSandboxBatch
      tags:
        - sandboxes
      summary: Create several sandboxes, either all or none, or as many as possible.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxBatchRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxBatchAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/clone:
    post:
      operationId: postCubeSandboxClone
      tags:
        - lifecycle
      summary: Clone a sandbox.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CloneRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxBatchAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/commit:
    post:
      operationId: postCubeSandboxCommit
      tags:
        - lifecycle
      summary: Creates a template from the disk of a sandbox or snapshot and returns the job immediately.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CommitRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/decisions:
    get:
      operationId: getCubeSandboxDecisions
      tags:
        - scheduling
      summary: List a sandbox's scheduling decisions, one for each attempt.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DecisionsAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/directory:
    get:
      operationId: getCubeSandboxDirectory
      tags:
        - sandboxes
      summary: List a directory's entries by name.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: path
          in: query
          required: true
          schema:
            type: string
        - name: user
          in: query
          description: the user that reads or writes
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/DirectoryResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/egress:
    get:
      operationId: getCubeSandboxEgress
      tags:
        - lifecycle
      summary: Get the record of a sandbox's outbound traffic.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EgressLogResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/exec:
    get:
      operationId: getCubeSandboxExec
      tags:
        - sandboxes
      summary: Run a command, or reattach to one, over a WebSocket.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: reattach
          in: query
          description: "true: let the command outlive this connection"
          required: false
          schema:
            type: boolean
        - name: command_id
          in: query
          description: the command to reattach to
          required: false
          schema:
            type: string
        - name: ticket
          in: query
          description: from the latest ready message; omit it to take the command over from another client
          required: false
          schema:
            type: string
        - name: offset
          in: query
          description: how many bytes of output the client has
          required: false
          schema:
            type: integer
      responses:
        "101":
          description: Switching Protocols
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StreamMessage"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeSandboxExec
      tags:
        - sandboxes
      summary: Run a command and stream its events, one JSON object per line.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ExecRequest"
      responses:
        "200":
          description: OK
          content:
            application/x-ndjson:
              schema:
                $ref: "#/components/schemas/ExecEvent"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/exec/resize:
    post:
      operationId: postCubeSandboxExecResize
      tags:
        - sandboxes
      summary: Resize a command's terminal.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ExecResizeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/exec/signal:
    post:
      operationId: postCubeSandboxExecSignal
      tags:
        - sandboxes
      summary: Send a signal to a running command.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ExecSignalRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/files:
    get:
      operationId: getCubeSandboxFiles
      tags:
        - sandboxes
      summary: Download a file. The header X-Paddock-Mode has its permission bits in octal.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: path
          in: query
          required: true
          schema:
            type: string
        - name: user
          in: query
          description: the user that reads or writes
          required: false
          schema:
            type: string
        - name: archive
          in: query
          description: "true: the path is a directory, transferred as a tar archive"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    put:
      operationId: putCubeSandboxFiles
      tags:
        - sandboxes
      summary: Upload the request body as a file.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: path
          in: query
          required: true
          schema:
            type: string
        - name: user
          in: query
          description: the user that reads or writes
          required: false
          schema:
            type: string
        - name: archive
          in: query
          description: "true: the path is a directory, transferred as a tar archive"
          required: false
          schema:
            type: boolean
        - name: mode
          in: query
          description: permission bits of a new file in octal, 644 when absent
          required: false
          schema:
            type: string
        - name: name
          in: query
          description: when the path is an existing directory, the name of the file in it
          required: false
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/FileAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/forward:
    get:
      operationId: getCubeSandboxForward
      tags:
        - sandboxes
      summary: Open a TCP connection to a sandbox's port over a WebSocket.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: port
          in: query
          required: true
          schema:
            type: integer
      responses:
        "101":
          description: Switching Protocols
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StreamMessage"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeSandboxForward
      tags:
        - sandboxes
      summary: Open a TCP connection to a sandbox's port. The request body streams to the port, and the response streams from it.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: port
          in: query
          required: true
          schema:
            type: integer
      requestBody:
        required: true
        content:
          application/x-paddock-forward:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/info:
    get:
      operationId: getCubeSandboxInfo
      tags:
        - sandboxes
      summary: Get a sandbox.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: tokens
          in: query
          description: "true: include its tokens, unless the key is read-only"
          required: false
          schema:
            type: boolean
        - name: inspect
          in: query
          description: "false: the stored state only, without querying the host"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/list:
    get:
      operationId: getCubeSandboxList
      tags:
        - sandboxes
      summary: List active sandboxes, newest first.
      parameters:
        - name: all
          in: query
          description: include terminated sandboxes
          required: false
          schema:
            type: boolean
        - name: tenant
          in: query
          description: filter by tenant name or ID
          required: false
          schema:
            type: string
        - name: host_id
          in: query
          description: filter by host
          required: false
          schema:
            type: string
        - name: template_id
          in: query
          description: filter by template id or alias
          required: false
          schema:
            type: string
        - name: state
          in: query
          description: filter by state, such as RUNNING or PAUSED; separate several with commas
          required: false
          schema:
            type: string
        - name: idle_as_running
          in: query
          description: "true: for the filter by state, a sandbox in an idle pause counts as RUNNING"
          required: false
          schema:
            type: boolean
        - name: label
          in: query
          description: filter by label, as key=value; may be repeated
          required: false
          schema:
            type: string
        - name: q
          in: query
          description: filter by a part of the ID, the host, a label, or the template's ID or alias, in any case
          required: false
          schema:
            type: string
        - name: count
          in: query
          description: "true: also return total, the number of matches on all pages"
          required: false
          schema:
            type: boolean
        - name: created_since
          in: query
          description: filter by earliest creation time, in RFC 3339
          required: false
          schema:
            type: string
        - name: order
          in: query
          description: "asc: oldest first; desc is the default"
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: page size, 1 to 1000; without limit and cursor, the list is not paged
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxListAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/logs:
    get:
      operationId: getCubeSandboxLogs
      tags:
        - lifecycle
      summary: Get the output of a sandbox's start command, as text or over a WebSocket.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: tail
          in: query
          description: start this many lines from the end; 0 or absent returns all retained output
          required: false
          schema:
            type: integer
        - name: follow
          in: query
          description: "true: stream until the sandbox stops"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            text/plain:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/metrics:
    get:
      operationId: getCubeSandboxMetrics
      tags:
        - lifecycle
      summary: Get the resource usage of sandboxes; without sandbox_id, of all running ones.
      parameters:
        - name: sandbox_id
          in: query
          description: filter by sandbox; may be repeated
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UsageAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/pause:
    post:
      operationId: postCubeSandboxPause
      tags:
        - lifecycle
      summary: Pause a sandbox and wait until its state is saved on its host.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PauseRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/preview:
    post:
      operationId: postCubeSandboxPreview
      tags:
        - sandboxes
      summary: Preview a create request merged with its template.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PreviewAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/queue:
    get:
      operationId: getCubeSandboxQueue
      tags:
        - scheduling
      summary: List the creates that wait for capacity or quota, oldest first.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WaitingCreatesResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/refresh:
    post:
      operationId: postCubeSandboxRefresh
      tags:
        - lifecycle
      summary: Restart a sandbox's idle timer.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RefreshRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/resize:
    post:
      operationId: postCubeSandboxResize
      tags:
        - lifecycle
      summary: Give a running sandbox more CPU or memory.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxResizeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/resume:
    post:
      operationId: postCubeSandboxResume
      tags:
        - lifecycle
      summary: Resume a paused sandbox and wait until it is usable.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ResumeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/revoke:
    post:
      operationId: postCubeSandboxRevoke
      tags:
        - sandboxes
      summary: Revoke the request ID of a create for good, delete its sandboxes, and wait until their hosts confirm.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxRevokeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/rollback:
    post:
      operationId: postCubeSandboxRollback
      tags:
        - lifecycle
      summary: Roll a sandbox back to one of its snapshots and wait until it is usable.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RollbackRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/rotate-tokens:
    post:
      operationId: postCubeSandboxRotateTokens
      tags:
        - lifecycle
      summary: Replace a sandbox's guest and traffic tokens, and return the new ones.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RotateTokensRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/snapshot:
    post:
      operationId: postCubeSandboxSnapshot
      tags:
        - lifecycle
      summary: Snapshot a sandbox without stopping it, and wait until the snapshot is ready.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SnapshotRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SnapshotAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/timeout:
    post:
      operationId: postCubeSandboxTimeout
      tags:
        - lifecycle
      summary: Set a sandbox's idle timeout and the action on expiry.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TimeoutRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/update:
    post:
      operationId: postCubeSandboxUpdate
      tags:
        - lifecycle
      summary: Update a sandbox's network policy, ports or labels.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxUpdateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/schedule:
    post:
      operationId: postCubeSchedule
      tags:
        - scheduling
      summary: "Dry-run a create: report the host that would be chosen and why others were dropped."
      parameters:
        - name: limit
          in: query
          description: how many fitting hosts and how many dropped hosts to list, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: host
          in: query
          description: list this host regardless of its rank; may be repeated
          required: false
          schema:
            type: string
        - name: seed
          in: query
          description: a 64-bit number that breaks ties; random by default
          required: false
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ScheduleAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/schedule/fleet:
    get:
      operationId: getCubeScheduleFleet
      tags:
        - scheduling
      summary: Export the hosts as a simulator fleet, one per line, without their sandboxes.
      responses:
        "200":
          description: OK
          content:
            application/x-ndjson:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/schedule/trace:
    get:
      operationId: getCubeScheduleTrace
      tags:
        - scheduling
      summary: Export recorded creates as a simulator trace, one per line, oldest first.
      parameters:
        - name: since
          in: query
          description: only creates from this time on
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: maximum number of lines, 1 to 2000000; the default is 100000
          required: false
          schema:
            type: integer
      responses:
        "200":
          description: OK
          content:
            application/x-ndjson:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/secret:
    delete:
      operationId: deleteCubeSecret
      tags:
        - secrets
      summary: Delete a secret.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SecretDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getCubeSecret
      tags:
        - secrets
      summary: Get a secret, without its value.
      parameters:
        - name: name
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SecretResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeSecret
      tags:
        - secrets
      summary: Create a secret or replace its value.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SecretSetRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SecretResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/secrets:
    get:
      operationId: getCubeSecrets
      tags:
        - secrets
      summary: List the tenant's secrets by name.
      parameters:
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SecretListResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/snapshot:
    delete:
      operationId: deleteCubeSnapshot
      tags:
        - lifecycle
      summary: Delete a snapshot. Sandboxes created from it are not affected.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SnapshotDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getCubeSnapshot
      tags:
        - lifecycle
      summary: Get a snapshot.
      parameters:
        - name: snapshot_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SnapshotAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/snapshot/persist:
    post:
      operationId: postCubeSnapshotPersist
      tags:
        - lifecycle
      summary: Copy a snapshot to the object store, and wait until it is durable.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SnapshotPersistRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SnapshotAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/snapshot/root:
    get:
      operationId: getCubeSnapshotRoot
      tags:
        - lifecycle
      summary: Streams a snapshot's root file system to the template center as a tar archive.
      parameters:
        - name: snapshot_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/x-tar:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /cube/snapshots:
    get:
      operationId: getCubeSnapshots
      tags:
        - lifecycle
      summary: List snapshots in order of creation.
      parameters:
        - name: sandbox_id
          in: query
          description: filter by sandbox
          required: false
          schema:
            type: string
        - name: tenant
          in: query
          description: filter by tenant name or ID
          required: false
          schema:
            type: string
        - name: own
          in: query
          description: "true: filter by the key's own tenant"
          required: false
          schema:
            type: boolean
        - name: name_prefix
          in: query
          description: filter by the start of the name
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SnapshotListAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/stats:
    get:
      operationId: getCubeStats
      tags:
        - overview
      summary: Get the capacity in use, and the rate, latency and failures of recent creates.
      parameters:
        - name: window
          in: query
          description: seconds of creates to report, 60 to 86400; the default is 3600
          required: false
          schema:
            type: integer
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StatsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template:
    delete:
      operationId: deleteCubeTemplate
      tags:
        - templates
      summary: Deletes a template. Status 202 means that it is out of use and that some hosts will be cleaned up later.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TemplateDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TemplateDeleteAnswer"
        "202":
          description: Accepted
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TemplateDeleteAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getCubeTemplate
      tags:
        - templates
      summary: Lists templates. With template_id, returns one template and its replicas.
      parameters:
        - name: template_id
          in: query
          description: template ID or alias
          required: false
          schema:
            type: string
        - name: include_request
          in: query
          description: "true: include the request that created the template"
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next_cursor from the previous page
          required: false
          schema:
            type: string
        - name: status
          in: query
          description: "filter by status, comma-separated: READY, FAILED..."
          required: false
          schema:
            type: string
        - name: instance_type
          in: query
          description: filter by instance type
          required: false
          schema:
            type: string
        - name: q
          in: query
          description: filter by a part of the ID, alias or image, in any case
          required: false
          schema:
            type: string
        - name: alias
          in: query
          description: filter by alias prefix
          required: false
          schema:
            type: string
        - name: image
          in: query
          description: filter by a substring of the image name or digest
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/TemplateListAnswer"
                  - $ref: "#/components/schemas/TemplateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeTemplate
      tags:
        - templates
      summary: Creates a template from an existing artifact and waits until its hosts have it.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TemplateCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TemplateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/artifact/download:
    get:
      operationId: getCubeTemplateArtifactDownload
      tags:
        - templates
      summary: Downloads an artifact or a range of it.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: token
          in: query
          description: the short-lived token, if it is not sent in a header
          required: false
          schema:
            type: string
        - name: Range
          in: header
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema: {}
        "206":
          description: Partial Content
          content:
            application/octet-stream:
              schema: {}
        "302":
          description: Found
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - artifactToken: []
  /cube/template/artifact/manifest:
    get:
      operationId: getCubeTemplateArtifactManifest
      tags:
        - templates
      summary: Returns an artifact's chunk manifest.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: token
          in: query
          description: the short-lived token, if it is not sent in a header
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - artifactToken: []
  /cube/template/build:
    post:
      operationId: postCubeTemplateBuild
      tags:
        - templates
      summary: Builds a template from a Dockerfile or a list of steps and returns the job immediately.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/BuildRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/build/{build_id}/status:
    get:
      operationId: getCubeTemplateBuildBuildIdStatus
      tags:
        - templates
      summary: Returns a job's status in the format that E2B clients expect.
      parameters:
        - name: build_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BuildStatusAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/compat:
    get:
      operationId: getCubeTemplateCompat
      tags:
        - templates
      summary: Reports which templates are outdated compared with a fresh build.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CompatAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeTemplateCompat
      tags:
        - templates
      summary: Rescans the hosts, or adopts the current guest version as the baseline of replicas that have none.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/CompatRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CompatActionAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/from-image:
    get:
      operationId: getCubeTemplateFromImage
      tags:
        - templates
      summary: Returns a job's status.
      parameters:
        - name: job_id
          in: query
          description: required without request_id
          required: false
          schema:
            type: string
        - name: request_id
          in: query
          description: the ID of the request that created the job
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeTemplateFromImage
      tags:
        - templates
      summary: Builds a template from an image and returns the job immediately.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/FromImageRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/gc:
    post:
      operationId: postCubeTemplateGc
      tags:
        - templates
      summary: Garbage collects unused artifacts, or lists them in a dry run.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/GCRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/GCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/jobs/{job_id}/cancel:
    post:
      operationId: postCubeTemplateJobsJobIdCancel
      tags:
        - templates
      summary: Cancels a job in any phase and rolls back its changes.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/jobs/{job_id}/logs:
    get:
      operationId: getCubeTemplateJobsJobIdLogs
      tags:
        - templates
      summary: Returns a job's log.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
        - name: after
          in: query
          description: return the lines after this seq
          required: false
          schema:
            type: integer
        - name: limit
          in: query
          description: maximum number of lines
          required: false
          schema:
            type: integer
        - name: wait
          in: query
          description: seconds to wait for a new line, at most 30
          required: false
          schema:
            type: integer
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobLogAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/migrate:
    get:
      operationId: getCubeTemplateMigrate
      tags:
        - templates
      summary: Returns a migration job's status.
      parameters:
        - name: job_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeTemplateMigrate
      tags:
        - templates
      summary: Migrates a template's artifact to the configured store.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/MigrateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/MigrateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/redo:
    post:
      operationId: postCubeTemplateRedo
      tags:
        - templates
      summary: Redistributes a template to hosts, and rebuilds its artifact if it is lost.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RedoRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RedoAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/tags:
    delete:
      operationId: deleteCubeTemplateTags
      tags:
        - templates
      summary: Removes tags; their templates remain.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TagRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TagListAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getCubeTemplateTags
      tags:
        - templates
      summary: Lists the tags of a name.
      parameters:
        - name: name
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TagListAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    put:
      operationId: putCubeTemplateTags
      tags:
        - templates
      summary: Makes NAME:TAG refer to a template, for each of the tags.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TagRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TagListAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/{template_id}/alias:
    put:
      operationId: putCubeTemplateTemplateIdAlias
      tags:
        - templates
      summary: Sets, moves or clears a template's alias.
      parameters:
        - name: template_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/AliasRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TemplateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/{template_id}/export:
    get:
      operationId: getCubeTemplateTemplateIdExport
      tags:
        - templates
      summary: Streams a template as a tar archive that is both an OCI layout and the output of docker save.
      parameters:
        - name: template_id
          in: path
          required: true
          schema:
            type: string
        - name: name
          in: query
          description: the image's name in the archive, as REPOSITORY[:TAG] or :TAG; the defaults are the alias or ID, and latest
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/x-tar:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/{template_id}/receipt:
    get:
      operationId: getCubeTemplateTemplateIdReceipt
      tags:
        - templates
      summary: Returns the build receipt, which lists what a template's image was built from.
      parameters:
        - name: template_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/template/{template_id}/share:
    put:
      operationId: putCubeTemplateTemplateIdShare
      tags:
        - templates
      summary: Shares a template with all tenants, or stops sharing it.
      parameters:
        - name: template_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ShareRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TemplateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/tenant:
    delete:
      operationId: deleteCubeTenant
      tags:
        - tenants
      summary: Delete a tenant that owns nothing, and revoke its keys.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TenantDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getCubeTenant
      tags:
        - tenants
      summary: Get a tenant with its grants and quota. Only an operator key can get another tenant than its own.
      parameters:
        - name: name
          in: query
          description: the tenant's name or ID; the default is the caller's tenant
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TenantResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeTenant
      tags:
        - tenants
      summary: Create a tenant.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TenantCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TenantResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/tenant/update:
    post:
      operationId: postCubeTenantUpdate
      tags:
        - tenants
      summary: Change a tenant's grants and quota.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TenantUpdateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TenantResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/tenants:
    get:
      operationId: getCubeTenants
      tags:
        - tenants
      summary: List tenants.
      parameters:
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TenantListResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/uploads:
    get:
      operationId: getCubeUploads
      tags:
        - templates
      summary: Returns the limits of the caller's uploads, and the platform that images must be for.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UploadLimitsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/uploads/{ref}:
    get:
      operationId: getCubeUploadsRef
      tags:
        - templates
      summary: Describes an upload and restarts its time to live.
      parameters:
        - name: ref
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UploadResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    put:
      operationId: putCubeUploadsRef
      tags:
        - templates
      summary: Stores a build context or an image blob for the caller's tenant. ref is sha256:HEX, which is verified, or a name. Requires Content-Length.
      parameters:
        - name: ref
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UploadResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/usage:
    get:
      operationId: getCubeUsage
      tags:
        - tenants
      summary: Report each tenant's running time in a range, and its current use and quota. Only an operator key sees other tenants.
      parameters:
        - name: from
          in: query
          description: start of the range, in RFC 3339; the default is 30 days before its end
          required: false
          schema:
            type: string
        - name: to
          in: query
          description: end of the range, exclusive, in RFC 3339; the default and the latest is now
          required: false
          schema:
            type: string
        - name: tenant
          in: query
          description: filter by tenant name or ID
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TenantUsageResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/verify:
    post:
      operationId: postCubeVerify
      tags:
        - overview
      summary: Check and repair the next page of the installation's stored data.
      parameters:
        - name: cursor
          in: query
          description: that of the previous page; the last page has none
          required: false
          schema:
            type: string
        - name: quick
          in: query
          description: "true: check that the data exists, without reading it"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VerifyResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/volume:
    delete:
      operationId: deleteCubeVolume
      tags:
        - volumes
      summary: Delete a volume that no sandbox or snapshot uses, and wait until its data is removed.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VolumeDeleteRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getCubeVolume
      tags:
        - volumes
      summary: Get a volume.
      parameters:
        - name: name
          in: query
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeVolume
      tags:
        - volumes
      summary: Create a volume, or return the one with the same name and size.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VolumeCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/volume/persist:
    post:
      operationId: postCubeVolumePersist
      tags:
        - volumes
      summary: Copy a volume that no sandbox holds to the object store, and wait until it is durable.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VolumeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/volume/restore:
    post:
      operationId: postCubeVolumeRestore
      tags:
        - volumes
      summary: Make a lost volume available with the contents of its outdated durable copy.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VolumeRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/volumes:
    get:
      operationId: getCubeVolumes
      tags:
        - volumes
      summary: List volumes by tenant and name.
      parameters:
        - name: tenant
          in: query
          description: filter by tenant name or ID
          required: false
          schema:
            type: string
        - name: own
          in: query
          description: "true: filter by the key's own tenant"
          required: false
          schema:
            type: boolean
        - name: limit
          in: query
          description: page size, 1 to 1000; the default is 100
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeListResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/whoami:
    get:
      operationId: getCubeWhoami
      tags:
        - tenants
      summary: Get the role, tenant and grants of the caller's key.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/CallerResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/fake_create:
    post:
      operationId: postInternalFakeCreate
      tags:
        - scheduling
      summary: Dry-run a create in CubeSandbox's format.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SandboxCreateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/FakeCreateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/encryption-key:
    get:
      operationId: getInternalMetaEncryptionKey
      tags:
        - secrets
      summary: Get the encryption key's ID, and the processes that have it.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EncryptionKeyStatus"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/encryption-key/reset:
    post:
      operationId: postInternalMetaEncryptionKeyReset
      tags:
        - secrets
      summary: Give up a lost encryption key.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EncryptionKeyResetRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EncryptionKeyStatus"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/encryption-key/rotate:
    post:
      operationId: postInternalMetaEncryptionKeyRotate
      tags:
        - secrets
      summary: Switch to a new encryption key.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/EncryptionKeyRotateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EncryptionKeyStatus"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/host-certificates:
    post:
      operationId: postInternalMetaHostCertificates
      tags:
        - hosts
      summary: Join a host or renew its certificate. For cubelets; the body holds the credentials.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/HostCertificateRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostCertificateResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /internal/meta/join-tokens:
    post:
      operationId: postInternalMetaJoinTokens
      tags:
        - hosts
      summary: Create a token with which hosts join.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/JoinTokenRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JoinTokenResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes:
    get:
      operationId: getInternalMetaNodes
      tags:
        - hosts
      summary: List hosts by ID.
      parameters:
        - name: q
          in: query
          description: filter by a part of the ID, address, zone, cluster, instance type or a label, in any case
          required: false
          schema:
            type: string
        - name: health
          in: query
          description: "filter by health: healthy, not_ready, cordoned or unknown; separate several with commas"
          required: false
          schema:
            type: string
        - name: limit
          in: query
          description: page size, 1 to 1000; without limit and cursor, the list is not paged
          required: false
          schema:
            type: integer
        - name: cursor
          in: query
          description: the value of next from the previous page
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostListAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/register:
    post:
      operationId: postInternalMetaNodesRegister
      tags:
        - hosts
      summary: Register a host. For cubelets.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/HostRegisterRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostRegisterAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /internal/meta/nodes/{node_id}:
    delete:
      operationId: deleteInternalMetaNodesNodeId
      tags:
        - hosts
      summary: Deregister a cordoned, empty host, or with force one that will not return.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
        - name: force
          in: query
          description: "true: the host need not be cordoned or empty, but must have stopped reporting"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostItemsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    get:
      operationId: getInternalMetaNodesNodeId
      tags:
        - hosts
      summary: Get a host.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/drain:
    get:
      operationId: getInternalMetaNodesNodeIdDrain
      tags:
        - hosts
      summary: Get the progress of a host's drain.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostDrainAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    put:
      operationId: putInternalMetaNodesNodeIdDrain
      tags:
        - hosts
      summary: Cordon and drain a host.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/HostDrainRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostDrainAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/isolation:
    delete:
      operationId: deleteInternalMetaNodesNodeIdIsolation
      tags:
        - hosts
      summary: Uncordon a host and cancel its drain.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    put:
      operationId: putInternalMetaNodesNodeIdIsolation
      tags:
        - hosts
      summary: Cordon a host, so that it gets no new work.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/labels:
    put:
      operationId: putInternalMetaNodesNodeIdLabels
      tags:
        - hosts
      summary: Change a host's operator labels.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/HostLabelsRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/quarantine:
    get:
      operationId: getInternalMetaNodesNodeIdQuarantine
      tags:
        - hosts
      summary: List the sandboxes, snapshots and volumes that a host has and the database lacks.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostItemsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/quarantine/{id}:
    delete:
      operationId: deleteInternalMetaNodesNodeIdQuarantineId
      tags:
        - hosts
      summary: Delete a quarantined sandbox, snapshot or volume.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
        - name: id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostItemsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postInternalMetaNodesNodeIdQuarantineId
      tags:
        - hosts
      summary: Recover a quarantined sandbox, snapshot or volume.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
        - name: id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostItemsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/quota:
    put:
      operationId: putInternalMetaNodesNodeIdQuota
      tags:
        - hosts
      summary: Replace a host's quota if it has the expected revision.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/HostQuotaRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/revocation:
    delete:
      operationId: deleteInternalMetaNodesNodeIdRevocation
      tags:
        - hosts
      summary: Let a revoked host join again, or a refused machine replace a stopped host.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    put:
      operationId: putInternalMetaNodesNodeIdRevocation
      tags:
        - hosts
      summary: Revoke a host's identity.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/meta/nodes/{node_id}/status:
    post:
      operationId: postInternalMetaNodesNodeIdStatus
      tags:
        - hosts
      summary: Send a host's heartbeat. For cubelets.
      parameters:
        - name: node_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/HostStatusRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/HostStatusAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /internal/meta/processes:
    post:
      operationId: postInternalMetaProcesses
      tags:
        - installation
      summary: Report a process's version. For proxies and the E2B API.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/ProcessReport"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - hostToken: []
  /internal/sandbox/preload:
    put:
      operationId: putInternalSandboxPreload
      tags:
        - lifecycle
      summary: Have a sandbox's host keep a checkpoint with the body unpacked, for similar runs. For controllers.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: only_if_shared
          in: query
          description: "true: only if the host has a second sandbox of this kind"
          required: false
          schema:
            type: boolean
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/scheduler/config:
    get:
      operationId: getInternalSchedulerConfig
      tags:
        - scheduler
      summary: Get the scheduler rules in effect, and the error of a newer file that was rejected.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SchedulerConfigAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /internal/template/jobs/{job_id}/sandbox:
    delete:
      operationId: deleteInternalTemplateJobsJobIdSandbox
      tags:
        - templates
      summary: Deletes a build's sandbox, or keeps it for debugging.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/BuildSandboxRelease"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
    post:
      operationId: postInternalTemplateJobsJobIdSandbox
      tags:
        - templates
      summary: Creates the sandbox of a build stage for the template center.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/BuildSandboxRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BuildSandboxResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
    put:
      operationId: putInternalTemplateJobsJobIdSandbox
      tags:
        - templates
      summary: Turns the network of a build's sandbox off or on.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/BuildSandboxNetwork"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /internal/template/jobs/{job_id}/sandbox/guest:
    get:
      operationId: getInternalTemplateJobsJobIdSandboxGuest
      tags:
        - templates
      summary: Connects the template center to the guest of a build's sandbox over a WebSocket.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
      responses:
        "101":
          description: Switching Protocols
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/StreamMessage"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
    post:
      operationId: postInternalTemplateJobsJobIdSandboxGuest
      tags:
        - templates
      summary: Connects the template center to the guest of a build's sandbox.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/x-paddock-forward:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /internal/template/jobs/{job_id}/status:
    post:
      operationId: postInternalTemplateJobsJobIdStatus
      tags:
        - templates
      summary: Receives a job report from the template center.
      parameters:
        - name: job_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/JobReport"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - jobToken: []
  /metrics:
    get:
      operationId: getMetrics
      tags:
        - health
      summary: Metrics in the Prometheus text format.
      responses:
        "200":
          description: OK
          content:
            text/plain:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /notify/health:
    get:
      operationId: getNotifyHealth
      tags:
        - health
      summary: Liveness check.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /openapi.yaml:
    get:
      operationId: getOpenapiYaml
      tags:
        - health
      summary: This document.
      responses:
        "200":
          description: OK
          content:
            application/yaml:
              schema: {}
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /ready:
    get:
      operationId: getReady
      tags:
        - health
      summary: Readiness check. It fails while this master cannot reach the database, and once it has begun to stop.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/ReadyResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
components:
  schemas:
    ActivityRequest:
      type: object
      properties:
        seen:
          type: array
          items:
            $ref: "#/components/schemas/Seen"
      required:
        - seen
    Affinity:
      type: object
      properties:
        required:
          type: array
          items:
            type: array
            items:
              $ref: "#/components/schemas/Requirement"
        preferred:
          type: array
          items:
            $ref: "#/components/schemas/Preferred"
        spread:
          type: array
          items:
            $ref: "#/components/schemas/Spread"
    AffinityTerms:
      type: object
      properties:
        terms:
          type: array
          items:
            type: array
            items:
              $ref: "#/components/schemas/Requirement"
        preferred:
          type: array
          items:
            $ref: "#/components/schemas/Preferred"
        spread:
          type: array
          items:
            $ref: "#/components/schemas/SpreadTerm"
    AliasRequest:
      type: object
      properties:
        alias:
          type: string
    Amounts:
      type: object
      properties:
        sandboxes:
          type: integer
          format: int64
        milli_cpu:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
      required:
        - sandboxes
        - milli_cpu
        - mem_bytes
        - disk_bytes
    Artifact:
      type: object
      properties:
        artifact_id:
          type: string
        content_key:
          type: string
        source_image_ref:
          type: string
        source_image_digest:
          type: string
        ext4_sha256:
          type: string
        ext4_size_bytes:
          type: integer
          format: int64
        status:
          type: string
        last_error:
          type: string
      required:
        - artifact_id
        - status
    AuditAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/AuditEntry"
        next_cursor:
          type: string
      required:
        - requestID
        - ret
        - data
    AuditEntry:
      type: object
      properties:
        id:
          type: string
        tenant:
          type: string
        at:
          type: string
        actor:
          type: string
        action:
          type: string
        subject:
          type: string
        request_id:
          type: string
        detail:
          type: object
          additionalProperties:
            type: string
      required:
        - id
        - at
        - actor
        - action
        - subject
    BatchResult:
      type: object
      properties:
        index:
          type: integer
        sandbox_id:
          type: string
        sandbox_ip:
          type: string
        host_id:
          type: string
        host_ip:
          type: string
        error:
          $ref: "#/components/schemas/Detail"
        envd_access_token:
          type: string
        traffic_access_token:
          type: string
      required:
        - index
    BuildRequest:
      type: object
      properties:
        requestID:
          type: string
        build:
          $ref: "#/components/schemas/BuildSpec"
        secrets:
          type: object
          additionalProperties:
            type: string
            contentEncoding: base64
        registry_username:
          type: string
        registry_password:
          type: string
        alias:
          type: string
        instance_type:
          type: string
        driver:
          type: string
        writable_layer_size:
          type: string
        exposed_ports:
          type: array
          items:
            type: integer
        distribution_scope:
          type: array
          items:
            type: string
        distribution:
          type: string
        container_overrides:
          $ref: "#/components/schemas/ContainerOverride"
        priority:
          type: integer
        with_cube_ca:
          type: boolean
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
      required:
        - build
    BuildSandboxNetwork:
      type: object
      properties:
        sandbox_id:
          type: string
        offline:
          type: boolean
      required:
        - sandbox_id
    BuildSandboxRelease:
      type: object
      properties:
        sandbox_id:
          type: string
        keep:
          type: boolean
      required:
        - sandbox_id
    BuildSandboxRequest:
      type: object
      properties:
        holder:
          type: string
        epoch:
          type: integer
          format: int64
        artifact_id:
          type: string
        extra_bytes:
          type: integer
          format: int64
        built:
          $ref: "#/components/schemas/JobReport"
    BuildSandboxResponse:
      type: object
      properties:
        sandbox_id:
          type: string
        access_token:
          type: string
        await_job_id:
          type: string
    BuildSpec:
      type: object
      properties:
        dockerfile:
          type: string
        target:
          type: string
        args:
          type: object
          additionalProperties:
            type: string
        context:
          type: array
          items:
            type: string
        whole_context:
          type: boolean
        from:
          type: string
        steps:
          type: array
          items:
            $ref: "#/components/schemas/BuildStep"
        start_command:
          type: string
        ready_command:
          type: string
        no_cache:
          type: boolean
        registry:
          type: string
        network:
          $ref: "#/components/schemas/NetworkConfig"
        cpu:
          type: string
        memory:
          type: string
        disk:
          type: string
        debug_seconds:
          type: integer
          format: int64
    BuildStatusAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        build_id:
          type: string
        template_id:
          type: string
        attempt_no:
          type: integer
        retry_of_job_id:
          type: string
        status:
          type: string
        progress:
          type: integer
        message:
          type: string
      required:
        - requestID
        - ret
        - build_id
        - template_id
        - attempt_no
        - status
        - progress
        - message
    BuildStep:
      type: object
      properties:
        type:
          type: string
        args:
          type: array
          items:
            type: string
        upload:
          type: string
        force:
          type: boolean
      required:
        - type
        - args
    Caller:
      type: object
      properties:
        key_id:
          type: string
        role:
          type: string
          enum:
            - operator
            - member
            - read-only
        tenant:
          type: string
        tenant_id:
          type: string
        grants:
          $ref: "#/components/schemas/TenantGrants"
      required:
        - key_id
        - role
        - tenant
        - tenant_id
        - grants
    CallerResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        caller:
          $ref: "#/components/schemas/Caller"
      required:
        - requestID
        - ret
        - caller
    Capabilities:
      type: object
      properties:
        add:
          type: array
          items:
            type: string
        drop:
          type: array
          items:
            type: string
        add_ambient:
          type: array
          items:
            type: string
        runsc_only:
          type: boolean
        microvm_only:
          type: boolean
    CloneRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        count:
          type: integer
        memory:
          type: boolean
        timeout:
          type: integer
          format: int64
        mode:
          type: string
      required:
        - sandbox_id
    CommitRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        snapshot_id:
          type: string
        alias:
          type: string
    CompatActionAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        updated:
          type: integer
      required:
        - requestID
        - ret
        - updated
    CompatAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          $ref: "#/components/schemas/CompatReport"
      required:
        - requestID
        - ret
        - data
    CompatNode:
      type: object
      properties:
        node_id:
          type: string
        node_ip:
          type: string
        compat_status:
          type: string
        bound_guest_image_version:
          type: string
        current_guest_image_version:
          type: string
        current_agent_version:
          type: string
      required:
        - node_id
        - compat_status
    CompatReport:
      type: object
      properties:
        summary:
          $ref: "#/components/schemas/CompatSummary"
        templates:
          type: array
          items:
            $ref: "#/components/schemas/CompatTemplate"
      required:
        - summary
        - templates
    CompatRequest:
      type: object
      properties:
        requestID:
          type: string
        action:
          type: string
        template_id:
          type: string
        node_ids:
          type: array
          items:
            type: string
        all_nodes:
          type: boolean
      required:
        - action
    CompatSummary:
      type: object
      properties:
        stale_templates:
          type: integer
        stale_replicas:
          type: integer
        affected_nodes:
          type: integer
        missing_replicas:
          type: integer
        unknown_replicas:
          type: integer
      required:
        - stale_templates
        - stale_replicas
        - affected_nodes
        - missing_replicas
        - unknown_replicas
    CompatTemplate:
      type: object
      properties:
        template_id:
          type: string
        instance_type:
          type: string
        overall:
          type: string
        nodes:
          type: array
          items:
            $ref: "#/components/schemas/CompatNode"
      required:
        - template_id
        - instance_type
        - overall
        - nodes
    Container:
      type: object
      properties:
        name:
          type: string
        command:
          type: array
          items:
            type: string
        args:
          type: array
          items:
            type: string
        envs:
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          $ref: "#/components/schemas/Quantity"
        working_dir:
          type: string
        dns_config:
          $ref: "#/components/schemas/DNSConfig"
        r_limit:
          $ref: "#/components/schemas/RLimit"
        security_context:
          $ref: "#/components/schemas/SecurityContext"
        volume_mounts:
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
    ContainerImage:
      type: object
      properties:
        image:
          type: string
        storage_media:
          type: string
        writable_layer_size:
          type: string
        annotations:
          type: object
          additionalProperties:
            type: string
      required:
        - image
    ContainerOverride:
      type: object
      properties:
        command:
          type: array
          items:
            type: string
        args:
          type: array
          items:
            type: string
        working_dir:
          type: string
        envs:
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          $ref: "#/components/schemas/Quantity"
        probe:
          $ref: "#/components/schemas/Probe"
        dns_config:
          $ref: "#/components/schemas/DNSConfig"
        security_context:
          $ref: "#/components/schemas/SecurityContext"
        r_limit:
          $ref: "#/components/schemas/RLimit"
        annotations:
          type: object
          additionalProperties:
            type: string
        volume_mounts:
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
        max_resources:
          $ref: "#/components/schemas/Limit"
    CreateFailure:
      type: object
      properties:
        sandbox_id:
          type: string
        template_id:
          type: string
        at:
          type: string
        reason:
          type: string
      required:
        - sandbox_id
        - template_id
        - at
        - reason
    CreateStats:
      type: object
      properties:
        created:
          type: integer
          format: int64
        failed:
          type: integer
          format: int64
        p50_ms:
          type: integer
          format: int64
        p95_ms:
          type: integer
          format: int64
      required:
        - created
        - failed
        - p50_ms
        - p95_ms
    CreateStep:
      type: object
      properties:
        at:
          type: string
        created:
          type: integer
          format: int64
        failed:
          type: integer
          format: int64
        p50_ms:
          type: integer
          format: int64
        p95_ms:
          type: integer
          format: int64
      required:
        - at
        - created
        - failed
        - p50_ms
        - p95_ms
    DNSConfig:
      type: object
      properties:
        servers:
          type: array
          items:
            type: string
        searches:
          type: array
          items:
            type: string
        options:
          type: array
          items:
            type: string
    Decision:
      type: object
      properties:
        sandbox_id:
          type: string
        attempt:
          type: integer
        at:
          type: string
        kind:
          type: string
        host_id:
          type: string
        score:
          type: number
        runner_up:
          type: string
        runner_up_score:
          type: number
        considered:
          type: integer
        fit:
          type: integer
        dropped:
          type: array
          items:
            $ref: "#/components/schemas/DropCount"
        profile:
          type: string
        relaxed:
          type: array
          items:
            type: string
        blind:
          type: boolean
        nearest:
          $ref: "#/components/schemas/NearestFit"
        code:
          type: string
        reason:
          type: string
        after:
          type: string
        request:
          $ref: "#/components/schemas/Placement"
        clipped:
          type: array
          items:
            type: string
        parts:
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
        runner_up_parts:
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
      required:
        - at
        - kind
        - score
        - considered
        - fit
        - dropped
        - profile
        - request
    DecisionsAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Decision"
      required:
        - requestID
        - ret
        - data
    Detail:
      type: object
      properties:
        code:
          type: string
        message:
          type: string
        cause:
          type: string
        remedy:
          type: string
        retryable:
          type: boolean
      required:
        - code
        - message
        - cause
        - remedy
        - retryable
    DirectoryEntry:
      type: object
      properties:
        name:
          type: string
        type:
          type: string
        size_bytes:
          type: integer
          format: int64
        mode:
          type: string
        owner:
          type: string
        modified_at:
          type: string
        link_target:
          type: string
      required:
        - name
        - type
        - size_bytes
        - mode
    DirectoryResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/DirectoryEntry"
        next:
          type: string
      required:
        - requestID
        - ret
        - data
    Download:
      type: object
      properties:
        url:
          type: string
        token:
          type: string
        expires_at:
          type: string
      required:
        - url
        - token
        - expires_at
    DriverCapabilities:
      type: object
      properties:
        saves_files:
          type: boolean
        saves_memory:
          type: boolean
        volumes:
          type: boolean
        read_only_volumes:
          type: boolean
        idle_pause:
          type: boolean
    DropCount:
      type: object
      properties:
        plugin:
          type: string
        hosts:
          type: integer
      required:
        - plugin
        - hosts
    DroppedHost:
      type: object
      properties:
        host_id:
          type: string
        plugin:
          type: string
        reason:
          type: string
      required:
        - host_id
        - plugin
        - reason
    Durability:
      type: object
      properties:
        status:
          type: string
        as_of:
          type: string
        stored_bytes:
          type: integer
          format: int64
        memory:
          type: boolean
        reason:
          type: string
      required:
        - status
    E2BOptions:
      type: object
      properties:
        cube_sandbox:
          type: boolean
        internet_by_default:
          type: boolean
        pause_files_only:
          type: boolean
        https_ports:
          type: array
          items:
            type: integer
    EgressEntry:
      type: object
      properties:
        name:
          type: string
        port:
          type: integer
        protocol:
          type: string
        verdict:
          type: string
        reason:
          type: string
        allow_out:
          type: string
        count:
          type: integer
          format: int64
        sent_bytes:
          type: integer
          format: int64
        received_bytes:
          type: integer
          format: int64
        secrets:
          type: array
          items:
            type: string
        first_at:
          type: string
        last_at:
          type: string
      required:
        - name
        - port
        - protocol
        - verdict
        - count
        - sent_bytes
        - received_bytes
        - first_at
        - last_at
    EgressLogResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        entries:
          type: array
          items:
            $ref: "#/components/schemas/EgressEntry"
        dropped:
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - entries
        - dropped
    EgressSettings:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        domain_filter:
          type: string
      required:
        - requestID
        - ret
        - domain_filter
    EncryptionKeyHolder:
      type: object
      properties:
        role:
          type: string
        machine:
          type: string
        pid:
          type: integer
        key_ids:
          type: array
          items:
            type: string
        checked_key_id:
          type: string
        unreadable:
          type: integer
        examples:
          type: array
          items:
            type: string
      required:
        - role
        - machine
        - pid
        - key_ids
        - unreadable
    EncryptionKeyResetRequest:
      type: object
      properties:
        confirm:
          type: string
    EncryptionKeyRotateRequest:
      type: object
      properties:
        force:
          type: boolean
    EncryptionKeyStatus:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        key_id:
          type: string
        next_key_id:
          type: string
        holders:
          type: array
          items:
            $ref: "#/components/schemas/EncryptionKeyHolder"
      required:
        - requestID
        - ret
        - key_id
        - holders
    Endpoints:
      type: object
      properties:
        proxy_url:
          type: string
        e2b_on_proxy:
          type: boolean
        local_e2b_url:
          type: string
        local_proxy_url:
          type: string
      required:
        - e2b_on_proxy
    EndpointsResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        endpoints:
          $ref: "#/components/schemas/Endpoints"
      required:
        - requestID
        - ret
        - endpoints
    Envelope:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
    ExecEvent:
      type: object
      properties:
        pid:
          type: integer
        stdout:
          type: string
          contentEncoding: base64
        stderr:
          type: string
          contentEncoding: base64
        exit:
          $ref: "#/components/schemas/ExecExit"
        error:
          $ref: "#/components/schemas/Detail"
    ExecExit:
      type: object
      properties:
        code:
          type: integer
        signal:
          type: string
        signal_number:
          type: integer
        reason:
          type: string
      required:
        - code
    ExecProbe:
      type: object
      properties:
        command:
          type: array
          items:
            type: string
      required:
        - command
    ExecRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        command:
          type: array
          items:
            type: string
        envs:
          type: object
          additionalProperties:
            type: string
        cwd:
          type: string
        user:
          type: string
        stdin:
          type: string
          contentEncoding: base64
        timeout_ms:
          type: integer
          format: int64
        terminal:
          $ref: "#/components/schemas/TerminalSize"
        detach:
          type: boolean
      required:
        - sandbox_id
        - command
    ExecResizeRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        pid:
          type: integer
        terminal:
          $ref: "#/components/schemas/TerminalSize"
      required:
        - sandbox_id
        - pid
        - terminal
    ExecSignalRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        pid:
          type: integer
        signal:
          type: integer
      required:
        - sandbox_id
        - pid
        - signal
    FakeCreateAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        host_id:
          type: string
        host_ip:
          type: string
        select_cost:
          type: integer
          format: int64
        all_cost:
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - select_cost
        - all_cost
    FileAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        path:
          type: string
        written_bytes:
          type: integer
          format: int64
        mode_supported:
          type: boolean
      required:
        - requestID
        - ret
        - path
        - written_bytes
    FleetStats:
      type: object
      properties:
        hosts:
          type: integer
        healthy_hosts:
          type: integer
        allocatable:
          $ref: "#/components/schemas/Amounts"
        allocated:
          $ref: "#/components/schemas/Amounts"
      required:
        - hosts
        - healthy_hosts
        - allocatable
        - allocated
    FromImageRequest:
      type: object
      properties:
        requestID:
          type: string
        source_image_ref:
          type: string
        registry_username:
          type: string
        registry_password:
          type: string
        alias:
          type: string
        display_name:
          type: string
        instance_type:
          type: string
        driver:
          type: string
        network_type:
          type: string
        writable_layer_size:
          type: string
        exposed_ports:
          type: array
          items:
            type: integer
        distribution_scope:
          type: array
          items:
            type: string
        distribution:
          type: string
        container_overrides:
          $ref: "#/components/schemas/ContainerOverride"
        priority:
          type: integer
        envd_sha256:
          type: string
        with_cube_ca:
          type: boolean
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          $ref: "#/components/schemas/NetworkConfig"
        backend:
          type: string
        enable_ivshmem:
          type: boolean
        template_id:
          type: string
        wait:
          type: boolean
        build:
          $ref: "#/components/schemas/BuildSpec"
      required:
        - source_image_ref
    GCAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        dry_run:
          type: boolean
        artifacts:
          type: array
          items:
            $ref: "#/components/schemas/GCArtifact"
        total_bytes:
          type: integer
          format: int64
        orphan_rows:
          type: integer
        more:
          type: boolean
      required:
        - requestID
        - ret
        - dry_run
        - artifacts
        - total_bytes
        - orphan_rows
    GCArtifact:
      type: object
      properties:
        artifact_id:
          type: string
        status:
          type: string
        size_bytes:
          type: integer
          format: int64
        unused_since:
          type: string
        hosts:
          type: array
          items:
            type: string
      required:
        - artifact_id
        - status
        - size_bytes
        - unused_since
    GCRequest:
      type: object
      properties:
        requestID:
          type: string
        dry_run:
          type: boolean
    HTTPGetProbe:
      type: object
      properties:
        port:
          type: integer
        path:
          type: string
        host:
          type: string
        http_headers:
          type: array
          items:
            $ref: "#/components/schemas/NameValue"
      required:
        - port
    Host:
      type: object
      properties:
        node_id:
          type: string
        host_ip:
          type: string
        grpc_port:
          type: integer
        instance_type:
          type: string
        drivers:
          type: array
          items:
            type: string
        default_driver:
          type: string
        zone:
          type: string
        cluster_label:
          type: string
        labels:
          type: object
          additionalProperties:
            type: string
        operator_labels:
          type: object
          additionalProperties:
            type: string
        version:
          type: string
        health:
          type: string
        reason:
          type: string
        cordoned:
          type: boolean
        drain:
          $ref: "#/components/schemas/HostDrain"
        capacity:
          $ref: "#/components/schemas/Resources"
        allocatable:
          $ref: "#/components/schemas/Resources"
        allocated:
          $ref: "#/components/schemas/Resources"
        sandboxes:
          type: integer
        quarantined:
          type: integer
        warnings:
          type: array
          items:
            type: string
        local_templates:
          type: array
          items:
            type: string
        cpu_util:
          type: number
        usage:
          $ref: "#/components/schemas/HostUsage"
        revision:
          type: integer
          format: int64
        quota:
          $ref: "#/components/schemas/HostQuotaState"
        registered_at:
          type: string
        heartbeat_at:
          type: string
        runsc_capabilities:
          type: array
          items:
            type: string
        microvm_capabilities:
          type: array
          items:
            type: string
      required:
        - node_id
        - host_ip
        - grpc_port
        - instance_type
        - health
        - cordoned
        - capacity
        - allocatable
        - allocated
        - sandboxes
        - cpu_util
        - usage
    HostAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          $ref: "#/components/schemas/Host"
      required:
        - requestID
        - ret
    HostCertificateRequest:
      type: object
      properties:
        csr:
          type: string
        token:
          type: string
      required:
        - csr
    HostCertificateResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        certificate:
          type: string
        ca:
          type: string
      required:
        - requestID
        - ret
        - certificate
        - ca
    HostDrain:
      type: object
      properties:
        node_id:
          type: string
        state:
          type: string
        asked_at:
          type: string
        deadline_at:
          type: string
        force:
          type: boolean
        sandboxes_left:
          type: integer
        sandboxes:
          type: array
          items:
            type: string
        snapshots_left:
          type: integer
        volumes_left:
          type: integer
        quarantined_left:
          type: integer
        deletes:
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        move:
          $ref: "#/components/schemas/HostMove"
      required:
        - node_id
        - sandboxes_left
    HostDrainAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          $ref: "#/components/schemas/HostDrain"
      required:
        - requestID
        - ret
    HostDrainRequest:
      type: object
      properties:
        requestID:
          type: string
        deadline_seconds:
          type: integer
          format: int64
        force:
          type: boolean
        move:
          type: boolean
    HostItem:
      type: object
      properties:
        kind:
          type: string
        id:
          type: string
        name:
          type: string
        tenant:
          type: string
        state:
          type: string
        size_bytes:
          type: integer
          format: int64
        reason:
          type: string
        durable:
          $ref: "#/components/schemas/Durability"
      required:
        - kind
        - id
    HostItemsResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        kept:
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
      required:
        - requestID
        - ret
        - data
    HostLabelsRequest:
      type: object
      properties:
        requestID:
          type: string
        set:
          type: object
          additionalProperties:
            type: string
        remove:
          type: array
          items:
            type: string
    HostListAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Host"
        next:
          type: string
        total:
          type: integer
      required:
        - requestID
        - ret
        - data
    HostMove:
      type: object
      properties:
        total:
          type: integer
        pending:
          type: integer
        blocked:
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        not_resumed:
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
      required:
        - total
        - pending
    HostQuotaRequest:
      type: object
      properties:
        requestID:
          type: string
        expected_revision:
          type: integer
          format: int64
        milli_cpu:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        slots:
          type: integer
          format: int64
        create_concurrent_num:
          type: integer
          format: int64
    HostQuotaState:
      type: object
      properties:
        desired:
          $ref: "#/components/schemas/Quota"
        applied_revision:
          type: integer
          format: int64
        drift:
          type: boolean
      required:
        - desired
        - applied_revision
        - drift
    HostRegisterAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        mark:
          $ref: "#/components/schemas/Mark"
        suspended:
          type: string
        finalized:
          type: boolean
      required:
        - requestID
        - ret
    HostRegisterRequest:
      type: object
      properties:
        requestID:
          type: string
        node_id:
          type: string
        host_ip:
          type: string
        grpc_port:
          type: integer
        instance_type:
          type: string
        drivers:
          type: array
          items:
            type: string
        default_driver:
          type: string
        volume_drivers:
          type: array
          items:
            type: string
        template_cache:
          type: boolean
        egress_proxy:
          type: boolean
        egress_forms:
          type: boolean
        cluster_label:
          type: string
        zone:
          type: string
        labels:
          type: object
          additionalProperties:
            type: string
        capacity:
          $ref: "#/components/schemas/Resources"
        allocatable:
          $ref: "#/components/schemas/Resources"
        version:
          type: string
        revision:
          type: integer
          format: int64
        driver_capabilities:
          type: object
          additionalProperties:
            $ref: "#/components/schemas/DriverCapabilities"
        guest_sha256:
          type: string
        runsc_capabilities:
          type: array
          items:
            type: string
        microvm_capabilities:
          type: array
          items:
            type: string
        restore:
          $ref: "#/components/schemas/Restore"
        machine:
          type: string
        mark:
          $ref: "#/components/schemas/Mark"
        has_data:
          type: boolean
      required:
        - node_id
        - host_ip
        - grpc_port
        - instance_type
    HostStatusAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        quota:
          $ref: "#/components/schemas/Quota"
        warm:
          type: array
          items:
            $ref: "#/components/schemas/WarmTemplate"
        deleted_templates:
          type: array
          items:
            type: string
        authorities:
          type: string
        mark:
          $ref: "#/components/schemas/Mark"
        suspended:
          type: string
        finalized:
          type: boolean
      required:
        - requestID
        - ret
    HostStatusRequest:
      type: object
      properties:
        requestID:
          type: string
        ready:
          type: boolean
        reason:
          type: string
        allocated:
          $ref: "#/components/schemas/Resources"
        sandboxes:
          type: integer
        local_templates:
          type: array
          items:
            type: string
        cpu_util:
          type: number
        revision:
          type: integer
          format: int64
        allocatable:
          $ref: "#/components/schemas/Resources"
        warm:
          type: object
          additionalProperties:
            type: integer
        keep_warm:
          type: array
          items:
            type: string
        quota_revision:
          type: integer
          format: int64
        metric_age_ms:
          type: integer
          format: int64
        cpu_type:
          type: string
        cpu_load_usage:
          type: number
        mem_load_mb_usage:
          type: integer
          format: int64
        data_disk_usage_per:
          type: number
        storage_disk_usage_per:
          type: number
        sys_disk_usage_per:
          type: number
        realtime_create_num:
          type: integer
          format: int64
        create_concurrent_num:
          type: integer
          format: int64
        max_mvm_num:
          type: integer
          format: int64
        secrets:
          type: object
          additionalProperties:
            type: integer
            format: int64
        idle:
          type: object
          additionalProperties:
            type: integer
            format: int64
        machine:
          type: string
        mark:
          $ref: "#/components/schemas/Mark"
        has_data:
          type: boolean
      required:
        - cpu_load_usage
        - mem_load_mb_usage
        - data_disk_usage_per
        - storage_disk_usage_per
        - sys_disk_usage_per
        - realtime_create_num
        - create_concurrent_num
        - max_mvm_num
    HostUsage:
      type: object
      properties:
        cpu_type:
          type: string
        cpu_load_usage:
          type: number
        mem_load_mb_usage:
          type: integer
          format: int64
        data_disk_usage_per:
          type: number
        storage_disk_usage_per:
          type: number
        sys_disk_usage_per:
          type: number
        realtime_create_num:
          type: integer
          format: int64
        create_concurrent_num:
          type: integer
          format: int64
        max_mvm_num:
          type: integer
          format: int64
      required:
        - cpu_load_usage
        - mem_load_mb_usage
        - data_disk_usage_per
        - storage_disk_usage_per
        - sys_disk_usage_per
        - realtime_create_num
        - create_concurrent_num
        - max_mvm_num
    ImageConfig:
      type: object
      properties:
        entrypoint:
          type: array
          items:
            type: string
        cmd:
          type: array
          items:
            type: string
        env:
          type: array
          items:
            type: string
        working_dir:
          type: string
        user:
          type: string
        devcontainer:
          type: string
        users:
          type: object
          additionalProperties:
            type: integer
    InjectRule:
      type: object
      properties:
        domain:
          type: string
        header:
          type: string
        value:
          type: string
        methods:
          type: array
          items:
            type: string
        paths:
          type: array
          items:
            type: string
      required:
        - domain
        - header
        - value
    Installation:
      type: object
      properties:
        id:
          type: string
        format:
          type: integer
        latest_format:
          type: integer
        suspensions:
          type: array
          items:
            $ref: "#/components/schemas/Suspension"
        finalized:
          type: boolean
        processes:
          type: array
          items:
            $ref: "#/components/schemas/RoleProcess"
      required:
        - id
        - format
        - latest_format
        - finalized
    InstallationResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        installation:
          $ref: "#/components/schemas/Installation"
      required:
        - requestID
        - ret
        - installation
    IntValue:
      type: object
      properties:
        value:
          type: integer
          format: int64
      required:
        - value
    Job:
      type: object
      properties:
        job_id:
          type: string
        template_id:
          type: string
        request_id:
          type: string
        attempt_no:
          type: integer
        retry_of_job_id:
          type: string
        operation:
          type: string
        redo_mode:
          type: string
        redo_scope:
          type: array
          items:
            type: string
        resume_phase:
          type: string
        artifact_id:
          type: string
        template_spec_fingerprint:
          type: string
        priority:
          type: integer
        queue_position:
          type: integer
        queue_length:
          type: integer
        status:
          type: string
        phase:
          type: string
        progress:
          type: integer
        error_message:
          type: string
        error_code:
          type: string
        error_remedy:
          type: string
        expected_node_count:
          type: integer
        ready_node_count:
          type: integer
        failed_node_count:
          type: integer
        template_status:
          type: string
        artifact_status:
          type: string
        pull_total_bytes:
          type: integer
          format: int64
        pull_downloaded_bytes:
          type: integer
          format: int64
        pull_total_layers:
          type: integer
        pull_completed_layers:
          type: integer
        pull_speed_bps:
          type: integer
          format: int64
        alias:
          type: string
        source_image_ref:
          type: string
        source_image_digest:
          type: string
        artifact:
          $ref: "#/components/schemas/Artifact"
        phase_started_ms:
          type: object
          additionalProperties:
            type: integer
            format: int64
        created_at:
          type: string
        updated_at:
          type: string
        resources:
          $ref: "#/components/schemas/TemplateResources"
        warnings:
          type: array
          items:
            type: string
      required:
        - job_id
        - status
        - progress
    JobAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        job:
          $ref: "#/components/schemas/Job"
        download:
          $ref: "#/components/schemas/Download"
      required:
        - requestID
        - ret
    JobLogAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        job_id:
          type: string
        status:
          type: string
        lines:
          type: array
          items:
            $ref: "#/components/schemas/JobLogLine"
        next:
          type: integer
          format: int64
        ended:
          type: boolean
      required:
        - requestID
        - ret
        - job_id
        - status
        - lines
        - next
        - ended
    JobLogLine:
      type: object
      properties:
        seq:
          type: integer
          format: int64
        at:
          type: string
        source:
          type: string
        line:
          type: string
      required:
        - seq
        - at
        - source
        - line
    JobReport:
      type: object
      properties:
        status:
          type: string
        phase:
          type: string
        progress:
          type: integer
        error_message:
          type: string
        error_code:
          type: string
        artifact_id:
          type: string
        source_image_digest:
          type: string
        template_spec_fingerprint:
          type: string
        pull_total_bytes:
          type: integer
          format: int64
        pull_downloaded_bytes:
          type: integer
          format: int64
        pull_total_layers:
          type: integer
        pull_completed_layers:
          type: integer
        pull_speed_bps:
          type: integer
          format: int64
        holder:
          type: string
        epoch:
          type: integer
          format: int64
        log:
          type: array
          items:
            $ref: "#/components/schemas/LogEntry"
        log_from:
          type: integer
          format: int64
        template_id:
          type: string
        content_key:
          type: string
        ext4_path:
          type: string
        ext4_sha256:
          type: string
        ext4_size_bytes:
          type: integer
          format: int64
        manifest_sha256:
          type: string
        storage_backend:
          type: string
        object_key:
          type: string
        image_config:
          $ref: "#/components/schemas/ImageConfig"
        reused:
          type: boolean
        warnings:
          type: array
          items:
            type: string
        exposed_ports:
          type: array
          items:
            type: integer
        probe:
          $ref: "#/components/schemas/Probe"
    JoinToken:
      type: object
      properties:
        token:
          type: string
        master:
          type: string
        expires_at:
          $ref: "#/components/schemas/Time"
      required:
        - token
        - master
        - expires_at
    JoinTokenRequest:
      type: object
      properties:
        ttl_seconds:
          type: integer
          format: int64
        uses:
          type: integer
        node_id:
          type: string
    JoinTokenResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        join_token:
          $ref: "#/components/schemas/JoinToken"
      required:
        - requestID
        - ret
        - join_token
    Key:
      type: object
      properties:
        id:
          type: string
        secret:
          type: string
        tenant:
          type: string
        role:
          type: string
        name:
          type: string
        user:
          type: string
        status:
          type: string
        created_at:
          type: string
        expires_at:
          type: string
        revoked_at:
          type: string
      required:
        - id
        - tenant
        - role
        - user
        - status
        - created_at
    KeyCreateRequest:
      type: object
      properties:
        requestID:
          type: string
        tenant:
          type: string
        role:
          type: string
        name:
          type: string
        expires_in_seconds:
          type: integer
          format: int64
        user:
          type: string
        admin:
          type: boolean
    KeyListResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Key"
        next:
          type: string
      required:
        - requestID
        - ret
        - data
    KeyResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        key:
          $ref: "#/components/schemas/Key"
      required:
        - requestID
        - ret
    KeyRevokeRequest:
      type: object
      properties:
        requestID:
          type: string
        id:
          type: string
      required:
        - id
    KeyValue:
      type: object
      properties:
        key:
          type: string
        value:
          type: string
      required:
        - key
        - value
    Limit:
      type: object
      properties:
        cpu:
          type: string
        mem:
          type: string
    LogEntry:
      type: object
      properties:
        at_ms:
          type: integer
          format: int64
        line:
          type: string
      required:
        - at_ms
        - line
    LookupMatch:
      type: object
      properties:
        kind:
          type: string
          enum:
            - sandbox
            - template
            - job
            - snapshot
            - volume
            - host
            - tenant
            - key
        id:
          type: string
        name:
          type: string
        parent_id:
          type: string
      required:
        - kind
        - id
    LookupResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/LookupMatch"
      required:
        - requestID
        - ret
        - data
    Mark:
      type: object
      properties:
        installation:
          type: string
        name:
          type: string
        counter:
          type: integer
          format: int64
      required:
        - installation
        - name
        - counter
    MigrateAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        job:
          $ref: "#/components/schemas/Job"
        plan:
          $ref: "#/components/schemas/MigratePlan"
      required:
        - requestID
        - ret
    MigratePlan:
      type: object
      properties:
        template_id:
          type: string
        artifact_id:
          type: string
        from:
          type: string
        to:
          type: string
        moves:
          type: boolean
        bytes_to_move:
          type: integer
          format: int64
        shared_templates:
          type: array
          items:
            type: string
      required:
        - template_id
        - artifact_id
        - from
        - to
        - moves
        - bytes_to_move
    MigrateRequest:
      type: object
      properties:
        requestID:
          type: string
        template_id:
          type: string
        dry_run:
          type: boolean
    NameValue:
      type: object
      properties:
        name:
          type: string
        value:
          type: string
      required:
        - name
        - value
    NamedVolume:
      type: object
      properties:
        name:
          type: string
        tenant:
          type: string
        volume_id:
          type: string
        status:
          type: string
        size_bytes:
          type: integer
          format: int64
        host_id:
          type: string
        sandbox_id:
          type: string
        created_at:
          type: string
        durable:
          $ref: "#/components/schemas/Durability"
        version:
          type: string
      required:
        - name
        - status
        - size_bytes
        - created_at
    NamedVolumeMount:
      type: object
      properties:
        name:
          type: string
        path:
          type: string
        read_only:
          type: boolean
        version:
          type: string
      required:
        - name
        - path
    NearestFit:
      type: object
      properties:
        host_id:
          type: string
        short:
          $ref: "#/components/schemas/Resources"
        text:
          type: string
      required:
        - host_id
        - short
        - text
    Needs:
      type: object
      properties:
        arch:
          type: string
        runtime:
          type: string
        cpu_features:
          type: array
          items:
            type: string
        guest:
          type: boolean
    NetworkConfig:
      type: object
      properties:
        allowInternetAccess:
          type: boolean
        allowOut:
          type: array
          items:
            type: string
        denyOut:
          type: array
          items:
            type: string
        inject:
          type: array
          items:
            $ref: "#/components/schemas/InjectRule"
        rules:
          type: array
          items: {}
        allowPublicTraffic:
          type: boolean
        maskRequestHost:
          type: string
    PauseRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        sandboxID:
          type: string
        memory:
          type: boolean
        durable:
          type: boolean
    PendingHost:
      type: object
      properties:
        node_id:
          type: string
        reason:
          type: string
      required:
        - node_id
    Placement:
      type: object
      properties:
        template_id:
          type: string
        artifact_id:
          type: string
        driver:
          type: string
        instance_type:
          type: string
        resources:
          $ref: "#/components/schemas/Resources"
        labels:
          type: object
          additionalProperties:
            type: string
        distribution_scope:
          type: array
          items:
            type: string
        affinity:
          $ref: "#/components/schemas/AffinityTerms"
        direct_host:
          type: string
        force:
          type: boolean
        excluded:
          type: array
          items:
            type: string
        tenant:
          type: string
        seed:
          type: string
      required:
        - resources
        - seed
    Preferred:
      type: object
      properties:
        weight:
          type: integer
        term:
          type: array
          items:
            $ref: "#/components/schemas/Requirement"
      required:
        - weight
        - term
    PreviewAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        api_request:
          $ref: "#/components/schemas/SandboxCreateRequest"
        merged_request:
          $ref: "#/components/schemas/SandboxCreateRequest"
        cubelet_request: {}
      required:
        - requestID
        - ret
    Probe:
      type: object
      properties:
        probe_handler:
          $ref: "#/components/schemas/ProbeHandler"
        initial_delay_ms:
          type: integer
          format: int64
        initial_delay_seconds:
          type: integer
          format: int64
        timeout_ms:
          type: integer
          format: int64
        timeout_seconds:
          type: integer
          format: int64
        period_ms:
          type: integer
          format: int64
        probe_timeout_ms:
          type: integer
          format: int64
        success_threshold:
          type: integer
        failure_threshold:
          type: integer
      required:
        - probe_handler
    ProbeHandler:
      type: object
      properties:
        http_get:
          $ref: "#/components/schemas/HTTPGetProbe"
        tcp_socket:
          $ref: "#/components/schemas/TCPSocketProbe"
        exec:
          $ref: "#/components/schemas/ExecProbe"
    ProcessReport:
      type: object
      properties:
        id:
          type: string
        role:
          type: string
        machine:
          type: string
        version:
          type: string
        stopped:
          type: boolean
      required:
        - id
        - role
        - version
    Quantity:
      type: object
      properties:
        cpu:
          type: string
        mem:
          type: string
        shm:
          type: string
        limit:
          $ref: "#/components/schemas/Limit"
    Quota:
      type: object
      properties:
        revision:
          type: integer
          format: int64
        milli_cpu:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        slots:
          type: integer
          format: int64
        create_concurrent_num:
          type: integer
          format: int64
      required:
        - revision
    RLimit:
      type: object
      properties:
        no_file:
          type: integer
          format: int64
    ReadyResponse:
      type: object
      properties:
        status:
          type: string
      required:
        - status
    RecoverRequest:
      type: object
      properties:
        requestID:
          type: string
        dry_run:
          type: boolean
        take_over:
          type: boolean
        discard:
          type: boolean
    RecoverResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        items:
          type: array
          items:
            $ref: "#/components/schemas/RecoveredItem"
        ended:
          type: array
          items:
            $ref: "#/components/schemas/Suspension"
        remaining:
          type: array
          items:
            $ref: "#/components/schemas/Suspension"
      required:
        - requestID
        - ret
        - items
    RecoveredItem:
      type: object
      properties:
        action:
          type: string
        kind:
          type: string
        id:
          type: string
        name:
          type: string
        tenant:
          type: string
        as_of:
          type: string
        note:
          type: string
      required:
        - action
        - id
    RedoAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        job:
          $ref: "#/components/schemas/Job"
        plan:
          $ref: "#/components/schemas/RedoPlan"
      required:
        - requestID
        - ret
    RedoPlan:
      type: object
      properties:
        template_id:
          type: string
        template_status:
          type: string
        redo_mode:
          type: string
        rebuild:
          type: boolean
        why:
          type: string
        artifact_id:
          type: string
        artifact_bytes:
          type: integer
          format: int64
        bytes_to_move:
          type: integer
          format: int64
        targets:
          type: array
          items:
            $ref: "#/components/schemas/RedoTarget"
        sandboxes:
          type: integer
        shared_templates:
          type: array
          items:
            type: string
      required:
        - template_id
        - redo_mode
        - rebuild
        - why
        - bytes_to_move
        - targets
        - sandboxes
    RedoRequest:
      type: object
      properties:
        requestID:
          type: string
        template_id:
          type: string
        distribution_scope:
          type: array
          items:
            type: string
        failed_only:
          type: boolean
        registry_username:
          type: string
        registry_password:
          type: string
        wait:
          type: boolean
        dry_run:
          type: boolean
    RedoTarget:
      type: object
      properties:
        node_id:
          type: string
        node_ip:
          type: string
        replica:
          type: string
        holds:
          type: boolean
      required:
        - node_id
        - node_ip
        - holds
    RefreshRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        sandboxID:
          type: string
        duration:
          type: integer
          format: int64
    Replica:
      type: object
      properties:
        node_id:
          type: string
        node_ip:
          type: string
        instance_type:
          type: string
        status:
          type: string
        phase:
          type: string
        artifact_id:
          type: string
        last_job_id:
          type: string
        last_error_phase:
          type: string
        cleanup_required:
          type: boolean
        error_message:
          type: string
      required:
        - node_id
        - status
        - phase
    Requirement:
      type: object
      properties:
        key:
          type: string
        operator:
          type: string
        values:
          type: array
          items:
            type: string
      required:
        - key
        - operator
    Resources:
      type: object
      properties:
        milli_cpu:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        slots:
          type: integer
          format: int64
      required:
        - milli_cpu
        - mem_bytes
        - disk_bytes
        - slots
    Restore:
      type: object
      properties:
        arch:
          type: string
        runtimes:
          type: array
          items:
            type: string
        cpu_features:
          type: array
          items:
            type: string
        guests:
          type: boolean
        saves:
          type: object
          additionalProperties:
            $ref: "#/components/schemas/Needs"
      required:
        - arch
    ResumeRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        sandboxID:
          type: string
        timeout:
          type: integer
          format: int64
        reason:
          type: string
        files_only:
          type: boolean
        allow_outdated:
          type: boolean
    Ret:
      type: object
      properties:
        ret_code:
          type: integer
        ret_msg:
          type: string
      required:
        - ret_code
        - ret_msg
    RoleProcess:
      type: object
      properties:
        role:
          type: string
        name:
          type: string
        version:
          type: string
        outdated:
          type: boolean
      required:
        - role
        - version
    RollbackRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        snapshot_id:
          type: string
      required:
        - sandbox_id
        - snapshot_id
    RotateTokensRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
      required:
        - sandbox_id
    Route:
      type: object
      properties:
        sandbox_id:
          type: string
        status:
          type: string
        reason:
          type: string
        generation:
          type: integer
          format: int64
        host_id:
          type: string
        host_ip:
          type: string
        host_port:
          type: integer
        sandbox_ip:
          type: string
        ports:
          type: array
          items:
            type: integer
        auto_resume:
          type: boolean
        idle_pause:
          type: boolean
        traffic_token_sha256:
          type: string
        access_token_sha256:
          type: string
        guest_needs_key:
          type: boolean
        mask_request_host:
          type: string
        host_key_sha256:
          type: string
        e2b:
          type: boolean
        https_ports:
          type: array
          items:
            type: integer
      required:
        - sandbox_id
        - status
        - generation
    RouteAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        route:
          $ref: "#/components/schemas/Route"
      required:
        - requestID
        - ret
    RouteEvents:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        feed:
          type: string
        next:
          type: integer
          format: int64
        reset:
          type: boolean
        sandbox_ids:
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
        - feed
        - next
        - sandbox_ids
    Sandbox:
      type: object
      properties:
        sandbox_id:
          type: string
        tenant:
          type: string
        status:
          type: string
        host_id:
          type: string
        template_id:
          type: string
        sandbox_ip:
          type: string
        milli_cpu:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        labels:
          type: object
          additionalProperties:
            type: string
        reason:
          type: string
        created_at:
          type: string
        end_at:
          type: string
        generation:
          type: integer
          format: int64
        timeout:
          type: integer
          format: int64
        on_timeout:
          type: string
        auto_resume:
          type: boolean
        driver:
          type: string
        snapshot_id:
          type: string
        memory:
          type: boolean
        kept_bytes:
          type: integer
          format: int64
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        exposed_ports:
          type: array
          items:
            type: integer
        unreachable:
          type: boolean
        moving:
          type: boolean
        idle_pause_ms:
          type: integer
          format: int64
        idle:
          type: boolean
        named_volumes:
          type: array
          items:
            $ref: "#/components/schemas/NamedVolumeMount"
        envd_access_token:
          type: string
        traffic_access_token:
          type: string
        shm_bytes:
          type: integer
          format: int64
        start_exit:
          $ref: "#/components/schemas/StartExit"
        e2b:
          $ref: "#/components/schemas/E2BOptions"
        durable:
          $ref: "#/components/schemas/Durability"
      required:
        - sandbox_id
        - status
        - template_id
        - milli_cpu
        - mem_bytes
        - disk_bytes
        - created_at
        - generation
        - timeout
    SandboxAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        sandbox_id:
          type: string
        sandbox_ip:
          type: string
        host_id:
          type: string
        host_ip:
          type: string
        ext_info:
          type: object
          additionalProperties:
            type: string
        sandbox:
          $ref: "#/components/schemas/Sandbox"
      required:
        - requestID
        - ret
    SandboxBatchAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        mode:
          type: string
        created:
          type: integer
        failed:
          type: integer
        data:
          type: array
          items:
            $ref: "#/components/schemas/BatchResult"
      required:
        - requestID
        - ret
        - created
        - failed
        - data
    SandboxBatchRequest:
      type: object
      properties:
        requestID:
          type: string
        template_id:
          type: string
        namespace:
          type: string
        instance_type:
          type: string
        timeout:
          type: integer
          format: int64
        on_timeout:
          type: string
        auto_resume:
          type: boolean
        snapshot_id:
          type: string
        driver:
          type: string
        idle_pause_ms:
          type: integer
          format: int64
        wait:
          type: integer
          format: int64
        image:
          type: string
        registry_username:
          type: string
        registry_password:
          type: string
        writable_layer_size:
          type: string
        secure:
          type: boolean
        exposed_ports:
          type: array
          items:
            type: integer
        annotations:
          type: object
          additionalProperties:
            type: string
        labels:
          type: object
          additionalProperties:
            type: string
        create_time_env_vars:
          type: object
          additionalProperties:
            type: string
        containers:
          type: array
          items:
            $ref: "#/components/schemas/Container"
        distribution_scope:
          type: array
          items:
            type: string
        affinity:
          $ref: "#/components/schemas/Affinity"
        named_volumes:
          type: array
          items:
            $ref: "#/components/schemas/NamedVolumeMount"
        ins_id:
          type: string
        ins_ip:
          type: string
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          $ref: "#/components/schemas/NetworkConfig"
        e2b:
          $ref: "#/components/schemas/E2BOptions"
        count:
          type: integer
        requests:
          type: array
          items:
            $ref: "#/components/schemas/SandboxCreateRequest"
        mode:
          type: string
    SandboxCreateRequest:
      type: object
      properties:
        requestID:
          type: string
        template_id:
          type: string
        namespace:
          type: string
        instance_type:
          type: string
        timeout:
          type: integer
          format: int64
        on_timeout:
          type: string
        auto_resume:
          type: boolean
        snapshot_id:
          type: string
        driver:
          type: string
        idle_pause_ms:
          type: integer
          format: int64
        wait:
          type: integer
          format: int64
        image:
          type: string
        registry_username:
          type: string
        registry_password:
          type: string
        writable_layer_size:
          type: string
        secure:
          type: boolean
        exposed_ports:
          type: array
          items:
            type: integer
        annotations:
          type: object
          additionalProperties:
            type: string
        labels:
          type: object
          additionalProperties:
            type: string
        create_time_env_vars:
          type: object
          additionalProperties:
            type: string
        containers:
          type: array
          items:
            $ref: "#/components/schemas/Container"
        distribution_scope:
          type: array
          items:
            type: string
        affinity:
          $ref: "#/components/schemas/Affinity"
        named_volumes:
          type: array
          items:
            $ref: "#/components/schemas/NamedVolumeMount"
        ins_id:
          type: string
        ins_ip:
          type: string
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          $ref: "#/components/schemas/NetworkConfig"
        e2b:
          $ref: "#/components/schemas/E2BOptions"
    SandboxDeleteRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
      required:
        - sandbox_id
    SandboxListAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Sandbox"
        partial:
          type: array
          items:
            type: string
        next:
          type: string
        total:
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - data
    SandboxResizeRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        cpu:
          type: string
        mem:
          type: string
    SandboxRevokeRequest:
      type: object
      properties:
        requestID:
          type: string
        create_request_id:
          type: string
      required:
        - create_request_id
    SandboxUpdateRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        sandboxID:
          type: string
        action:
          type: string
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        exposed_ports:
          type: array
          items:
            type: integer
        labels:
          type: object
          additionalProperties:
            type: string
    ScheduleAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        fits:
          type: boolean
        host_ip:
          type: string
        decision:
          $ref: "#/components/schemas/Decision"
        parts:
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
        runner_up_parts:
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
        hosts:
          type: array
          items:
            $ref: "#/components/schemas/ScoredHost"
        out:
          type: array
          items:
            $ref: "#/components/schemas/DroppedHost"
        breakers_open:
          type: array
          items:
            type: string
        select_cost:
          type: integer
          format: int64
        all_cost:
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - fits
        - decision
        - hosts
        - out
        - select_cost
        - all_cost
    SchedulerConfig:
      type: object
      properties:
        path:
          type: string
        hash:
          type: string
        since:
          type: string
        good:
          type: boolean
        error:
          type: string
        error_at:
          type: string
        warnings:
          type: array
          items:
            type: string
        rules:
          type: string
      required:
        - since
        - good
        - rules
    SchedulerConfigAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        config:
          $ref: "#/components/schemas/SchedulerConfig"
      required:
        - requestID
        - ret
        - config
    ScorePart:
      type: object
      properties:
        plugin:
          type: string
        score:
          type: number
        weight:
          type: number
      required:
        - plugin
        - score
        - weight
    ScoredHost:
      type: object
      properties:
        host_id:
          type: string
        score:
          type: number
      required:
        - host_id
        - score
    Secret:
      type: object
      properties:
        secret_id:
          type: string
        name:
          type: string
        version:
          type: integer
          format: int64
        domains:
          type: array
          items:
            type: string
        headers:
          type: array
          items:
            type: string
        metadata:
          type: object
          additionalProperties:
            type: string
        created_at:
          type: string
        updated_at:
          type: string
      required:
        - secret_id
        - name
        - version
        - created_at
        - updated_at
    SecretDeleteRequest:
      type: object
      properties:
        name:
          type: string
      required:
        - name
    SecretListResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Secret"
        next:
          type: string
      required:
        - requestID
        - ret
        - data
    SecretResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        secret:
          $ref: "#/components/schemas/Secret"
      required:
        - requestID
        - ret
    SecretSetRequest:
      type: object
      properties:
        name:
          type: string
        value:
          type: string
        domains:
          type: array
          items:
            type: string
        headers:
          type: array
          items:
            type: string
        metadata:
          type: object
          additionalProperties:
            type: string
        exists:
          type: boolean
      required:
        - name
        - value
    SecurityContext:
      type: object
      properties:
        capabilities:
          $ref: "#/components/schemas/Capabilities"
        privileged:
          type: boolean
        run_as_user:
          $ref: "#/components/schemas/IntValue"
        run_as_group:
          $ref: "#/components/schemas/IntValue"
        run_as_username:
          type: string
        no_new_privs:
          type: boolean
        readonly_rootfs:
          type: boolean
    Seen:
      type: object
      properties:
        sandbox_id:
          type: string
        at_us_ago:
          type: integer
          format: int64
      required:
        - sandbox_id
        - at_us_ago
    ShareRequest:
      type: object
      properties:
        shared:
          type: boolean
      required:
        - shared
    Snapshot:
      type: object
      properties:
        snapshot_id:
          type: string
        tenant:
          type: string
        name:
          type: string
        status:
          type: string
        sandbox_id:
          type: string
        template_id:
          type: string
        host_id:
          type: string
        driver:
          type: string
        memory:
          type: boolean
        size_bytes:
          type: integer
          format: int64
        error:
          type: string
        created_at:
          type: string
        durable:
          $ref: "#/components/schemas/Durability"
      required:
        - snapshot_id
        - status
        - sandbox_id
        - template_id
        - host_id
        - memory
        - size_bytes
        - created_at
    SnapshotAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        snapshot:
          $ref: "#/components/schemas/Snapshot"
      required:
        - requestID
        - ret
    SnapshotDeleteRequest:
      type: object
      properties:
        requestID:
          type: string
        snapshot_id:
          type: string
      required:
        - snapshot_id
    SnapshotListAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Snapshot"
        next:
          type: string
      required:
        - requestID
        - ret
        - data
    SnapshotPersistRequest:
      type: object
      properties:
        requestID:
          type: string
        snapshot_id:
          type: string
      required:
        - snapshot_id
    SnapshotRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        name:
          type: string
        memory:
          type: boolean
        durable:
          type: boolean
      required:
        - sandbox_id
    Spread:
      type: object
      properties:
        key:
          type: string
        max_skew:
          type: integer
        hard:
          type: boolean
        labels:
          type: object
          additionalProperties:
            type: string
      required:
        - key
        - max_skew
        - labels
    SpreadTerm:
      type: object
      properties:
        key:
          type: string
        max_skew:
          type: integer
        hard:
          type: boolean
        labels:
          type: object
          additionalProperties:
            type: string
      required:
        - key
        - max_skew
    StartExit:
      type: object
      properties:
        exit_code:
          type: integer
        signal:
          type: string
        ended_at:
          type: string
      required:
        - exit_code
    Stats:
      type: object
      properties:
        sandboxes:
          type: object
          additionalProperties:
            type: integer
            format: int64
        used:
          $ref: "#/components/schemas/Amounts"
        quota:
          $ref: "#/components/schemas/Amounts"
        fleet:
          $ref: "#/components/schemas/FleetStats"
        creates:
          $ref: "#/components/schemas/CreateStats"
        step_seconds:
          type: integer
          format: int64
        series:
          type: array
          items:
            $ref: "#/components/schemas/CreateStep"
        failures:
          type: array
          items:
            $ref: "#/components/schemas/CreateFailure"
      required:
        - sandboxes
        - used
        - quota
        - creates
        - step_seconds
        - series
        - failures
    StatsResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        stats:
          $ref: "#/components/schemas/Stats"
      required:
        - requestID
        - ret
        - stats
    StreamMessage:
      type: object
      properties:
        ready:
          $ref: "#/components/schemas/StreamReady"
        waking:
          type: boolean
        start:
          $ref: "#/components/schemas/ExecRequest"
        input:
          type: boolean
        pid:
          type: integer
        ack:
          type: integer
          format: int64
        eof:
          type: boolean
        hang_up:
          type: boolean
        exit:
          $ref: "#/components/schemas/ExecExit"
        error:
          $ref: "#/components/schemas/Detail"
        reconnect:
          type: boolean
    StreamReady:
      type: object
      properties:
        command_id:
          type: string
        ticket:
          type: string
        pid:
          type: integer
        offset:
          type: integer
          format: int64
        input_offset:
          type: integer
          format: int64
    Suspension:
      type: object
      properties:
        location:
          type: string
        problem:
          type: string
        message:
          type: string
      required:
        - location
        - problem
        - message
    TCAnswer:
      type: object
      properties:
        status:
          type: string
        job_id:
          type: string
        artifact_id:
          type: string
        error:
          $ref: "#/components/schemas/Detail"
        checks:
          type: object
          additionalProperties:
            type: string
    TCPSocketProbe:
      type: object
      properties:
        port:
          type: integer
      required:
        - port
    TagListAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/TemplateTag"
      required:
        - requestID
        - ret
        - data
    TagRequest:
      type: object
      properties:
        name:
          type: string
        tags:
          type: array
          items:
            type: string
        template_id:
          type: string
      required:
        - name
        - tags
    Template:
      type: object
      properties:
        template_id:
          type: string
        alias:
          type: string
        display_name:
          type: string
        tenant:
          type: string
        shared:
          type: boolean
        driver:
          type: string
        distribution:
          type: string
        instance_type:
          type: string
        version:
          type: string
        status:
          type: string
        last_error:
          type: string
        artifact_id:
          type: string
        created_at:
          type: string
        image_info:
          type: string
        job_id:
          type: string
        storage_backend:
          type: string
        pending_hosts:
          type: array
          items:
            $ref: "#/components/schemas/PendingHost"
        replicas:
          type: array
          items:
            $ref: "#/components/schemas/Replica"
        create_request: {}
        resources:
          $ref: "#/components/schemas/TemplateResources"
        image_config:
          $ref: "#/components/schemas/TemplateImage"
    TemplateAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        template_id:
          type: string
        alias:
          type: string
        display_name:
          type: string
        tenant:
          type: string
        shared:
          type: boolean
        driver:
          type: string
        distribution:
          type: string
        instance_type:
          type: string
        version:
          type: string
        status:
          type: string
        last_error:
          type: string
        artifact_id:
          type: string
        created_at:
          type: string
        image_info:
          type: string
        job_id:
          type: string
        storage_backend:
          type: string
        pending_hosts:
          type: array
          items:
            $ref: "#/components/schemas/PendingHost"
        replicas:
          type: array
          items:
            $ref: "#/components/schemas/Replica"
        create_request: {}
        resources:
          $ref: "#/components/schemas/TemplateResources"
        image_config:
          $ref: "#/components/schemas/TemplateImage"
      required:
        - requestID
        - ret
    TemplateContainer:
      type: object
      properties:
        name:
          type: string
        image:
          $ref: "#/components/schemas/ContainerImage"
        command:
          type: array
          items:
            type: string
        args:
          type: array
          items:
            type: string
        working_dir:
          type: string
        envs:
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          $ref: "#/components/schemas/Quantity"
        probe:
          $ref: "#/components/schemas/Probe"
        dns_config:
          $ref: "#/components/schemas/DNSConfig"
        security_context:
          $ref: "#/components/schemas/SecurityContext"
        r_limit:
          $ref: "#/components/schemas/RLimit"
        annotations:
          type: object
          additionalProperties:
            type: string
        volume_mounts:
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
        max_resources:
          $ref: "#/components/schemas/Limit"
      required:
        - image
    TemplateCreateRequest:
      type: object
      properties:
        requestID:
          type: string
        alias:
          type: string
        display_name:
          type: string
        instance_type:
          type: string
        driver:
          type: string
        network_type:
          type: string
        distribution_scope:
          type: array
          items:
            type: string
        distribution:
          type: string
        containers:
          type: array
          items:
            $ref: "#/components/schemas/TemplateContainer"
        volumes:
          type: array
          items:
            $ref: "#/components/schemas/Volume"
        annotations:
          type: object
          additionalProperties:
            type: string
        labels:
          type: object
          additionalProperties:
            type: string
        cube_network_config:
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          $ref: "#/components/schemas/NetworkConfig"
        timeout:
          type: integer
          format: int64
        snapshot_dir:
          type: string
        ins_id:
          type: string
        ins_ip:
          type: string
        runtime_handler:
          type: string
        namespace:
          type: string
      required:
        - containers
    TemplateDeleteAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        template_id:
          type: string
        outcome:
          type: string
        artifact_id:
          type: string
        freed_bytes:
          type: integer
          format: int64
        pending_hosts:
          type: array
          items:
            $ref: "#/components/schemas/PendingHost"
        hosts:
          type: array
          items:
            type: string
        users:
          type: array
          items:
            type: string
        jobs:
          type: array
          items:
            type: string
        blocked_by:
          type: string
      required:
        - requestID
        - ret
    TemplateDeleteRequest:
      type: object
      properties:
        RequestID:
          type: string
        template_id:
          type: string
        instance_type:
          type: string
        force:
          type: boolean
        dry_run:
          type: boolean
        sync:
          type: boolean
      required:
        - template_id
    TemplateImage:
      type: object
      properties:
        user:
          type: string
        users:
          type: object
          additionalProperties:
            type: integer
        devcontainer_metadata:
          type: string
    TemplateListAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Template"
        next_cursor:
          type: string
      required:
        - requestID
        - ret
        - data
    TemplateResources:
      type: object
      properties:
        milli_cpu:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        shm_bytes:
          type: integer
          format: int64
        max_milli_cpu:
          type: integer
          format: int64
        max_mem_bytes:
          type: integer
          format: int64
      required:
        - milli_cpu
        - mem_bytes
        - disk_bytes
        - shm_bytes
    TemplateTag:
      type: object
      properties:
        name:
          type: string
        tag:
          type: string
        template_id:
          type: string
        created_at:
          type: string
      required:
        - name
        - tag
        - template_id
        - created_at
    Tenant:
      type: object
      properties:
        id:
          type: string
        name:
          type: string
        operator:
          type: boolean
        grants:
          $ref: "#/components/schemas/TenantGrants"
        quota:
          $ref: "#/components/schemas/TenantQuota"
        created_at:
          type: string
      required:
        - id
        - name
        - grants
        - quota
    TenantCreateRequest:
      type: object
      properties:
        requestID:
          type: string
        name:
          type: string
        grants:
          $ref: "#/components/schemas/TenantGrants"
        quota:
          $ref: "#/components/schemas/TenantQuota"
      required:
        - name
    TenantDeleteRequest:
      type: object
      properties:
        requestID:
          type: string
        name:
          type: string
      required:
        - name
    TenantGrants:
      type: object
      properties:
        sandboxes:
          type: boolean
        hosts:
          type: boolean
        drivers:
          type: boolean
        host_mounts:
          type: boolean
        capabilities:
          type: boolean
        run_templates:
          type: boolean
        private_networks:
          type: boolean
      required:
        - sandboxes
        - hosts
        - drivers
        - host_mounts
        - capabilities
        - run_templates
        - private_networks
    TenantHoldings:
      type: object
      properties:
        sandboxes:
          type: integer
          format: int64
        cpu_millis:
          type: integer
          format: int64
        memory_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        storage_bytes:
          type: integer
          format: int64
      required:
        - sandboxes
        - cpu_millis
        - memory_bytes
        - disk_bytes
        - storage_bytes
    TenantListResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Tenant"
        next:
          type: string
      required:
        - requestID
        - ret
        - data
    TenantQuota:
      type: object
      properties:
        sandboxes:
          type: integer
          format: int64
        cpu_millis:
          type: integer
          format: int64
        memory_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        creates_per_second:
          type: integer
          format: int64
        storage_bytes:
          type: integer
          format: int64
      required:
        - sandboxes
        - cpu_millis
        - memory_bytes
        - disk_bytes
        - creates_per_second
        - storage_bytes
    TenantResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        tenant:
          $ref: "#/components/schemas/Tenant"
      required:
        - requestID
        - ret
    TenantUpdateRequest:
      type: object
      properties:
        requestID:
          type: string
        name:
          type: string
        grants:
          type: object
          additionalProperties:
            type: boolean
        quota:
          type: object
          additionalProperties:
            type: integer
            format: int64
      required:
        - name
    TenantUsage:
      type: object
      properties:
        tenant:
          type: string
        sandbox_seconds:
          type: number
        cpu_seconds:
          type: number
        memory_gib_seconds:
          type: number
        disk_gib_seconds:
          type: number
        current:
          $ref: "#/components/schemas/TenantHoldings"
        quota:
          $ref: "#/components/schemas/TenantQuota"
      required:
        - tenant
        - sandbox_seconds
        - cpu_seconds
        - memory_gib_seconds
        - disk_gib_seconds
        - current
        - quota
    TenantUsageResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        from:
          type: string
        to:
          type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/TenantUsage"
      required:
        - requestID
        - ret
        - from
        - to
        - data
    TerminalSize:
      type: object
      properties:
        columns:
          type: integer
        rows:
          type: integer
      required:
        - columns
        - rows
    Time:
      type: object
      properties: {}
    TimeoutRequest:
      type: object
      properties:
        requestID:
          type: string
        sandbox_id:
          type: string
        sandboxID:
          type: string
        timeout:
          type: integer
          format: int64
        on_timeout:
          type: string
        auto_resume:
          type: boolean
      required:
        - timeout
    Upload:
      type: object
      properties:
        ref:
          type: string
        sha256:
          type: string
        size_bytes:
          type: integer
          format: int64
        expires_at:
          type: string
      required:
        - ref
        - sha256
        - size_bytes
        - expires_at
    UploadLimits:
      type: object
      properties:
        platform:
          type: string
        max_bytes:
          type: integer
          format: int64
        quota_bytes:
          type: integer
          format: int64
        used_bytes:
          type: integer
          format: int64
      required:
        - platform
        - max_bytes
        - quota_bytes
        - used_bytes
    UploadLimitsResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        limits:
          $ref: "#/components/schemas/UploadLimits"
      required:
        - requestID
        - ret
        - limits
    UploadResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        upload:
          $ref: "#/components/schemas/Upload"
      required:
        - requestID
        - ret
        - upload
    Usage:
      type: object
      properties:
        sandbox_id:
          type: string
        at:
          type: string
        cpu_us:
          type: integer
          format: int64
        milli_cpu_limit:
          type: integer
          format: int64
        mem_bytes:
          type: integer
          format: int64
        mem_limit_bytes:
          type: integer
          format: int64
        disk_bytes:
          type: integer
          format: int64
        disk_limit_bytes:
          type: integer
          format: int64
        rx_bytes:
          type: integer
          format: int64
        tx_bytes:
          type: integer
          format: int64
        processes:
          type: integer
          format: int64
        oom_kills:
          type: integer
          format: int64
      required:
        - sandbox_id
        - at
        - cpu_us
        - milli_cpu_limit
        - mem_bytes
        - mem_limit_bytes
        - disk_bytes
        - disk_limit_bytes
        - rx_bytes
        - tx_bytes
        - processes
        - oom_kills
    UsageAnswer:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/Usage"
        partial:
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
        - data
    VerifyFinding:
      type: object
      properties:
        status:
          type: string
        kind:
          type: string
        id:
          type: string
        name:
          type: string
        tenant:
          type: string
        message:
          type: string
        remedy:
          type: string
      required:
        - status
        - kind
        - message
    VerifyResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        section:
          type: string
        checked:
          type: integer
        total:
          type: integer
        findings:
          type: array
          items:
            $ref: "#/components/schemas/VerifyFinding"
        cursor:
          type: string
        cloud_objects:
          type: boolean
      required:
        - requestID
        - ret
        - section
        - checked
        - findings
    Volume:
      type: object
      properties:
        name:
          type: string
        volume_source:
          type: object
          additionalProperties: {}
      required:
        - name
    VolumeCreateRequest:
      type: object
      properties:
        requestID:
          type: string
        name:
          type: string
        size_bytes:
          type: integer
          format: int64
      required:
        - name
        - size_bytes
    VolumeDeleteRequest:
      type: object
      properties:
        requestID:
          type: string
        name:
          type: string
      required:
        - name
    VolumeListResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/NamedVolume"
        next:
          type: string
      required:
        - requestID
        - ret
        - data
    VolumeMount:
      type: object
      properties:
        name:
          type: string
        container_path:
          type: string
        host_path:
          type: string
        readonly:
          type: boolean
    VolumeRequest:
      type: object
      properties:
        requestID:
          type: string
        name:
          type: string
      required:
        - name
    VolumeResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        volume:
          $ref: "#/components/schemas/NamedVolume"
      required:
        - requestID
        - ret
    WaitingCreates:
      type: object
      properties:
        tenant:
          type: string
        caller:
          type: string
        template_id:
          type: string
        count:
          type: integer
        resources:
          $ref: "#/components/schemas/Resources"
        since:
          type: string
        code:
          type: string
        reason:
          type: string
        held_hosts:
          type: integer
      required:
        - tenant
        - caller
        - template_id
        - count
        - resources
        - since
        - code
        - reason
    WaitingCreatesResponse:
      type: object
      properties:
        requestID:
          type: string
        ret:
          $ref: "#/components/schemas/Ret"
        error:
          $ref: "#/components/schemas/Detail"
        warnings:
          type: array
          items:
            type: string
        data:
          type: array
          items:
            $ref: "#/components/schemas/WaitingCreates"
      required:
        - requestID
        - ret
        - data
    WakeRequest:
      type: object
      properties:
        sandbox_id:
          type: string
      required:
        - sandbox_id
    WarmTemplate:
      type: object
      properties:
        name:
          type: string
        refused:
          type: string
        template_id:
          type: string
        artifact_id:
          type: string
        driver:
          type: string
        writable_bytes:
          type: integer
          format: int64
        open_files:
          type: integer
          format: int64
        host_guest:
          type: boolean
        mem_bytes:
          type: integer
          format: int64
        milli_cpu:
          type: integer
          format: int64
      required:
        - name
  responses:
    Refusal:
      description: The request was rejected or failed. The status gives the class of the error, and error.code identifies it.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Envelope"
  securitySchemes:
    apiKey:
      type: apiKey
      in: header
      name: X-API-KEY
      description: The operator's configured key, or a key of a tenant. With the header X-Paddock-Tenant, an operator key acts as a member of that tenant.
    apiKey2:
      type: http
      scheme: bearer
      description: The operator's configured key, or a key of a tenant. With the header X-Paddock-Tenant, an operator key acts as a member of that tenant.
    artifactToken:
      type: apiKey
      in: header
      name: X-Cube-Artifact-Token
      description: A short-lived token for downloading one artifact.
    hostToken:
      type: apiKey
      in: header
      name: X-Paddock-Host-Token
      description: The token shared by masters, proxies and cubelets. With TLS, a cubelet shows its certificate instead, and a proxy shows both.
    jobToken:
      type: apiKey
      in: header
      name: X-Cube-Template-Callback-Token
      description: A short-lived token for one job, or the token shared by the master and the template center.
    roleToken:
      type: apiKey
      in: header
      name: X-Cube-Template-Callback-Token
      description: The token shared by the master and the template center.
