openapi: 3.1.0
info:
  title: Paddock master
  description: The control plane of templates, sandboxes and hosts. Times are RFC 3339 in UTC.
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
  /cube/events:
    get:
      operationId: getCubeEvents
      tags:
        - events
      summary: List events, newest first, or follow them from a cursor.
      parameters:
        - name: type
          in: query
          description: filter by a type such as sandbox.paused, or a kind such as sandbox; may be repeated
          required: false
          schema:
            type: array
            items:
              type: string
        - name: subject
          in: query
          description: filter by an object's ID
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
        - name: after
          in: query
          description: a cursor; list the events after it, oldest first
          required: false
          schema:
            type: string
        - name: wait
          in: query
          description: with after, the seconds to wait for an event, up to 60
          required: false
          schema:
            type: integer
        - name: oldest_first
          in: query
          description: "true: without after, start at the oldest retained event"
          required: false
          schema:
            type: boolean
        - name: offset
          in: query
          description: without after, the number of events to skip
          required: false
          schema:
            type: integer
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/EventsResponse"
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
  /cube/installation/runtimes:
    get:
      operationId: getCubeInstallationRuntimes
      tags:
        - installation
      summary: List the versions of runsc, with the sandboxes and snapshots that need each.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RuntimeListResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/installation/runtimes/{version}/retire:
    post:
      operationId: postCubeInstallationRuntimesVersionRetire
      tags:
        - installation
      summary: Retire a version of runsc for all present and future hosts. This cannot be undone.
      parameters:
        - name: version
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RuntimeRetireRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/RuntimeRetireResponse"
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
  /cube/route/known:
    post:
      operationId: postCubeRouteKnown
      tags:
        - lifecycle
      summary: Find out which of several sandboxes have a route. For proxies.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/KnownRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/KnownResponse"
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
            example:
              sandbox_id: c41e7a90
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
            example:
              containers:
                - resources:
                    cpu: 250m
                    mem: 256Mi
              labels:
                team: ml
              requestID: create-1
              template_id: app
              timeout: 900
              wait: 60
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
              example:
                host_id: host-1
                requestID: create-1
                ret:
                  ret_code: 200
                  ret_msg: success
                sandbox_id: c41e7a90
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
            example:
              containers:
                - resources:
                    cpu: 250m
                    mem: 256Mi
              count: 2
              mode: all
              requestID: batch-1
              template_id: app
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxBatchAnswer"
              example:
                created: 2
                data:
                  - index: 0
                    sandbox_id: a5d84c07
                  - index: 1
                    sandbox_id: b16f92ce
                failed: 0
                requestID: batch-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
            example:
              count: 2
              requestID: clone-1
              sandbox_id: c41e7a90
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxBatchAnswer"
              example:
                created: 2
                data:
                  - index: 0
                    sandbox_id: d90b3f12
                  - index: 1
                    sandbox_id: f27c68ad
                failed: 0
                requestID: clone-1
                ret:
                  ret_code: 200
                  ret_msg: success
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/commands:
    get:
      operationId: getCubeSandboxCommands
      tags:
        - sandboxes
      summary: List the running commands, and the detached ones that have ended recently.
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
                $ref: "#/components/schemas/CommandsResponse"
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
    put:
      operationId: putCubeSandboxDirectory
      tags:
        - sandboxes
      summary: Create a directory and its parents, unless it exists.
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
            example:
              command:
                - sh
                - -c
                - cat hello.txt && rm hello.txt
              cwd: /tmp
              sandbox_id: c41e7a90
              timeout_ms: 120000
      responses:
        "200":
          description: OK
          content:
            application/x-ndjson:
              schema:
                type: string
                x-item-schema:
                  $ref: "#/components/schemas/ExecEvent"
              example: "{\"pid\":7}\n{\"stdout\":\"aGVsbG8=\"}\n{\"exit\":{\"code\":0}}\n"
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
  /cube/sandbox/exec/watch:
    get:
      operationId: getCubeSandboxExecWatch
      tags:
        - sandboxes
      summary: Follow any command over a WebSocket, without affecting it.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: pid
          in: query
          required: true
          schema:
            type: integer
        - name: offset
          in: query
          description: where to begin, in bytes of standard output and standard error together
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
  /cube/sandbox/files:
    delete:
      operationId: deleteCubeSandboxFiles
      tags:
        - sandboxes
      summary: Remove a file, a symbolic link or a directory.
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
        - name: recursive
          in: query
          description: "true: also remove a directory that is not empty, with everything in it"
          required: false
          schema:
            type: boolean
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
      operationId: getCubeSandboxFiles
      tags:
        - sandboxes
      summary: Download a file. The header X-Paddock-Mode has its permission bits in octal.
      parameters:
        - name: sandbox_id
          in: query
          example: c41e7a90
          required: true
          schema:
            type: string
        - name: path
          in: query
          example: /tmp/hello.txt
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
              schema:
                type: string
                format: binary
              example: hello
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
          example: c41e7a90
          required: true
          schema:
            type: string
        - name: path
          in: query
          example: /tmp/hello.txt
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
            schema:
              type: string
              format: binary
            example: hello
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/FileAnswer"
              example:
                path: /tmp/hello.txt
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                written_bytes: 5
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/files/info:
    get:
      operationId: getCubeSandboxFilesInfo
      tags:
        - sandboxes
      summary: Describe the file or directory that a path leads to.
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
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/FileInfoResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/find:
    get:
      operationId: getCubeSandboxFind
      tags:
        - sandboxes
      summary: Get a sandbox by its name in the caller's tenant, its ID, or at least the last 8 digits of that.
      parameters:
        - name: ref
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
                $ref: "#/components/schemas/SandboxAnswer"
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
            schema:
              type: string
              format: binary
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/sandbox/incidents:
    get:
      operationId: getCubeSandboxIncidents
      tags:
        - sandboxes
      summary: List what Paddock or its surroundings did to a sandbox, also after it has terminated.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: strict
          in: query
          description: "true: fail if its host does not respond, instead of returning an incomplete list"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/IncidentsResponse"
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
          example: c41e7a90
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
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                sandbox:
                  created_at: "2026-03-02T09:41:07Z"
                  disk_bytes: 1073741824
                  generation: 1
                  host_id: host-1
                  labels:
                    team: ml
                  mem_bytes: 268435456
                  milli_cpu: 250
                  sandbox_id: c41e7a90
                  status: RUNNING
                  template_id: tpl-83c0
                  timeout: 900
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
          example: team=ml
          required: false
          schema:
            type: string
        - name: q
          in: query
          description: filter by a part of the ID, the name, the host, a label, or the template's ID or alias, in any case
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
              example:
                data:
                  - created_at: "2026-03-02T09:41:07Z"
                    disk_bytes: 1073741824
                    generation: 1
                    host_id: host-1
                    labels:
                      team: ml
                    mem_bytes: 268435456
                    milli_cpu: 250
                    sandbox_id: c41e7a90
                    status: RUNNING
                    template_id: tpl-83c0
                    timeout: 900
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
              schema:
                type: string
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
  /cube/sandbox/paths:
    get:
      operationId: getCubeSandboxPaths
      tags:
        - sandboxes
      summary: Get a user's home directory, and where that user's commands and relative paths start.
      parameters:
        - name: sandbox_id
          in: query
          required: true
          schema:
            type: string
        - name: user
          in: query
          description: "NAME, UID or UID:GID; default: the sandbox's user"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PathsResponse"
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
            example:
              sandbox_id: c41e7a90
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                sandbox_id: c41e7a90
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
            example:
              sandbox_id: c41e7a90
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                sandbox_id: c41e7a90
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
            example:
              create_request_id: batch-1
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
            example:
              sandbox_id: c41e7a90
              snapshot_id: snap-b7e2
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                sandbox_id: c41e7a90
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
            example:
              name: before
              requestID: snapshot-1
              sandbox_id: c41e7a90
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SnapshotAnswer"
              example:
                requestID: snapshot-1
                ret:
                  ret_code: 200
                  ret_msg: success
                snapshot:
                  created_at: "2026-03-02T09:41:07Z"
                  host_id: host-1
                  memory: true
                  name: before
                  sandbox_id: c41e7a90
                  size_bytes: 4194304
                  snapshot_id: snap-b7e2
                  status: READY
                  template_id: tpl-83c0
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
            example:
              on_timeout: pause
              sandbox_id: c41e7a90
              timeout: 3600
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SandboxAnswer"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                sandbox_id: c41e7a90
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
              schema:
                type: string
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
              schema:
                type: string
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
            example:
              domains:
                - api.example.com
              name: service
              value: TOKEN
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SecretResponse"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                secret:
                  created_at: "2026-03-02T09:41:07Z"
                  domains:
                    - api.example.com
                  name: service
                  secret_id: sec_4a9e
                  updated_at: "2026-03-02T09:41:07Z"
                  version: 1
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
            example:
              snapshot_id: snap-b7e2
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Envelope"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
          description: the snapshot's ID or name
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
          description: the snapshot's ID or name
          required: true
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/x-tar:
              schema:
                type: string
                format: binary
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
  /cube/sso:
    get:
      operationId: getCubeSso
      tags:
        - tenants
      summary: Get whether single sign-on is configured.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SSOResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /cube/sso/finish:
    post:
      operationId: postCubeSsoFinish
      tags:
        - tenants
      summary: Exchange a login at the identity provider for an expiring API key.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SSOFinishRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SSOFinishResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
  /cube/sso/start:
    post:
      operationId: postCubeSsoStart
      tags:
        - tenants
      summary: Start a login at the identity provider.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/SSOStartRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/SSOStartResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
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
        - name: pulled
          in: query
          description: "true: only the templates of pulls, and of creates from images"
          required: false
          schema:
            type: boolean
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
        - name: host
          in: query
          description: "for cubelets: the host that the token was issued to"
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
              schema:
                type: string
                format: binary
        "206":
          description: Partial Content
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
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
        - name: host
          in: query
          description: "for cubelets: the host that the tokens were issued to"
          required: false
          schema:
            type: string
        - name: pack_token
          in: query
          description: "for cubelets: a second token, which links to packs need"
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
          example: job-5d1f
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
              example:
                job:
                  alias: app
                  job_id: job-5d1f
                  progress: 100
                  ready_node_count: 1
                  status: READY
                  template_id: tpl-83c0
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
            example:
              alias: app
              requestID: build-1
              source_image_ref: registry.example/app:1
              writable_layer_size: 1Gi
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/JobAnswer"
              example:
                job:
                  job_id: job-5d1f
                  progress: 0
                  status: PENDING
                  template_id: tpl-83c0
                requestID: build-1
                ret:
                  ret_code: 200
                  ret_msg: success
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
  /cube/template/pull:
    get:
      operationId: getCubeTemplatePull
      tags:
        - templates
      summary: Returns the template that was last pulled for an image, without asking its registry, and postpones its expiry.
      parameters:
        - name: image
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
                $ref: "#/components/schemas/TemplateAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeTemplatePull
      tags:
        - templates
      summary: Returns the template that a create from an image would use, and waits for its build if there is none.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PullRequest"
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
              schema:
                type: string
                format: binary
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
    delete:
      operationId: deleteCubeUploads
      tags:
        - templates
      summary: Removes the cached build steps and the uploads of the caller's tenant, except those that an unfinished build may need.
      parameters:
        - name: dry_run
          in: query
          description: "true: only count them"
          required: false
          schema:
            type: boolean
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/PruneUploadsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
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
            schema:
              type: string
              format: binary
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
        - name: hosts
          in: query
          description: "true: also check the saved state on hosts, and repair it from durable copies"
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
            example:
              name: data
              size_bytes: 1073741824
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/VolumeResponse"
              example:
                requestID: req-1
                ret:
                  ret_code: 200
                  ret_msg: success
                volume:
                  created_at: "2026-03-02T09:41:07Z"
                  name: data
                  size_bytes: 1073741824
                  status: AVAILABLE
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/volume/merge:
    post:
      operationId: postCubeVolumeMerge
      tags:
        - volumes
      summary: Add the downloads that one volume has of a task to a recording.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/VolumeMergeRequest"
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
  /cube/webhooks:
    get:
      operationId: getCubeWebhooks
      tags:
        - events
      summary: List the tenant's webhooks; for an operator key, those of all tenants.
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WebhookListResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeWebhooks
      tags:
        - events
      summary: Add a webhook.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/WebhookSettings"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WebhookResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/webhooks/{webhook_id}:
    delete:
      operationId: deleteCubeWebhooksWebhookId
      tags:
        - events
      summary: Delete a webhook.
      parameters:
        - name: webhook_id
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
    get:
      operationId: getCubeWebhooksWebhookId
      tags:
        - events
      summary: Get a webhook.
      parameters:
        - name: webhook_id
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
                $ref: "#/components/schemas/WebhookResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
    post:
      operationId: postCubeWebhooksWebhookId
      tags:
        - events
      summary: Change a webhook.
      parameters:
        - name: webhook_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/WebhookSettings"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WebhookResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/webhooks/{webhook_id}/deliveries:
    get:
      operationId: getCubeWebhooksWebhookIdDeliveries
      tags:
        - events
      summary: List a webhook's delivery attempts, newest first.
      parameters:
        - name: webhook_id
          in: path
          required: true
          schema:
            type: string
        - name: result
          in: query
          description: filter by success or failed
          required: false
          schema:
            type: string
        - name: type
          in: query
          description: filter by a type such as sandbox.paused, or a kind such as sandbox; may be repeated
          required: false
          schema:
            type: array
            items:
              type: string
        - name: since
          in: query
          description: filter by earliest time, in RFC 3339
          required: false
          schema:
            type: string
        - name: until
          in: query
          description: omit attempts at or after this time
          required: false
          schema:
            type: string
        - name: oldest_first
          in: query
          description: "true: reverse the order"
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
                $ref: "#/components/schemas/WebhookDeliveriesResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/webhooks/{webhook_id}/redeliver:
    post:
      operationId: postCubeWebhooksWebhookIdRedeliver
      tags:
        - events
      summary: Send an event to a webhook again.
      parameters:
        - name: webhook_id
          in: path
          required: true
          schema:
            type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/RedeliverRequest"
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
  /cube/webhooks/{webhook_id}/stats:
    get:
      operationId: getCubeWebhooksWebhookIdStats
      tags:
        - events
      summary: Sum up a webhook's delivery attempts by hour.
      parameters:
        - name: webhook_id
          in: path
          required: true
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
          description: omit attempts at or after this time
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WebhookStatsResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - apiKey: []
        - apiKey2: []
  /cube/webhooks/{webhook_id}/test:
    post:
      operationId: postCubeWebhooksWebhookIdTest
      tags:
        - events
      summary: Send a test event to a webhook, and report the response.
      parameters:
        - name: webhook_id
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
                $ref: "#/components/schemas/WebhookTestResponse"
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
  /internal/meta/nodes/{node_id}/use:
    get:
      operationId: getInternalMetaNodesNodeIdUse
      tags:
        - hosts
      summary: Get whether a host has an ID. For new cubelets.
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
                $ref: "#/components/schemas/HostUseResponse"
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
            schema:
              type: string
              format: binary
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
            schema:
              type: string
              format: binary
      responses:
        "200":
          description: OK
          content:
            application/octet-stream:
              schema:
                type: string
                format: binary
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
              schema:
                type: string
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
              schema:
                type: string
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
      description: Reports recently used sandboxes to the master. It requires the host token.
      type: object
      properties:
        seen:
          description: Up to 10000 sandboxes.
          type: array
          items:
            $ref: "#/components/schemas/Seen"
      required:
        - seen
    Affinity:
      description: Constrains the placement of a sandbox by host labels, in addition to annotations and the scheduler's configuration.
      type: object
      properties:
        required:
          description: Lists alternatives. A host must meet every requirement of at least one.
          type: array
          items:
            type: array
            items:
              $ref: "#/components/schemas/Requirement"
        preferred:
          description: Terms that raise a host's score.
          type: array
          items:
            $ref: "#/components/schemas/Preferred"
        spread:
          description: Rules that spread sandboxes over hosts or zones.
          type: array
          items:
            $ref: "#/components/schemas/Spread"
    AffinityTerms:
      description: The effective constraints on host labels in a decision.
      type: object
      properties:
        terms:
          description: Alternatives, as in `Affinity.required`.
          type: array
          items:
            type: array
            items:
              $ref: "#/components/schemas/Requirement"
        preferred:
          description: Terms that raise a host's score.
          type: array
          items:
            $ref: "#/components/schemas/Preferred"
        spread:
          description: Rules that spread sandboxes over hosts or zones.
          type: array
          items:
            $ref: "#/components/schemas/SpreadTerm"
    AliasRequest:
      description: Sets a template's alias. An empty alias clears it.
      type: object
      properties:
        alias:
          description: The new alias, which is taken from any other template.
          type: string
    Amounts:
      description: A number of sandboxes and their resources.
      type: object
      properties:
        sandboxes:
          description: Number of sandboxes.
          type: integer
          format: int64
        milli_cpu:
          description: CPU in thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in bytes.
          type: integer
          format: int64
        disk_bytes:
          description: Disk space in bytes.
          type: integer
          format: int64
        gpus:
          description: Number of whole cards.
          type: integer
          format: int64
      required:
        - sandboxes
        - milli_cpu
        - mem_bytes
        - disk_bytes
    Artifact:
      description: Describes the ext4 image of one or more templates.
      type: object
      properties:
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        content_key:
          description: Digest of the build's inputs; builds with the same key share an artifact.
          type: string
        source_image_ref:
          description: The container image, such as "registry.example/app:1".
          type: string
        source_image_digest:
          description: The digest that the image's reference resolved to.
          type: string
        ext4_sha256:
          description: SHA-256 of the ext4 image, in hex.
          type: string
        ext4_size_bytes:
          description: Size of the ext4 image.
          type: integer
          format: int64
        status:
          description: BUILDING, READY, FAILED, CLEANUP_PENDING or DELETING.
          type: string
        last_error:
          description: Why it last failed.
          type: string
      required:
        - artifact_id
        - status
    AuditAnswer:
      description: Contains a page of the audit log, newest first.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The entries.
          type: array
          items:
            $ref: "#/components/schemas/AuditEntry"
        next_cursor:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    AuditEntry:
      description: Records one action that a user requested.
      type: object
      properties:
        id:
          description: The entry's ID.
          type: string
        tenant:
          description: Name of the subject's owner; empty for the operator's tenant.
          type: string
        at:
          description: When it happened.
          type: string
        actor:
          description: Fingerprint of the API key, and the caller's address.
          type: string
        action:
          description: Such as "template.delete" or "host.remove".
          type: string
        subject:
          description: ID or name of the affected object.
          type: string
        request_id:
          description: The request that caused it.
          type: string
        detail:
          description: Further facts, which depend on the action.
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
      description: One sandbox of a batch, or the reason why it was not created.
      type: object
      properties:
        index:
          description: Position in the batch, from 0.
          type: integer
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandbox_ip:
          description: The sandbox's IP address, reachable only from its host.
          type: string
        host_id:
          description: The host's ID.
          type: string
        host_ip:
          description: The host's IP address.
          type: string
        error:
          description: Why it was not created.
          $ref: "#/components/schemas/Detail"
        envd_access_token:
          description: Authenticates to the guest API, in the header X-Access-Token.
          type: string
        traffic_access_token:
          description: Authenticates to the proxy, if the sandbox allows no public traffic.
          type: string
      required:
        - index
    BuildRequest:
      description: Builds a template from a Dockerfile or a list of steps.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        build:
          description: What to build.
          $ref: "#/components/schemas/BuildSpec"
        secrets:
          description: The values of RUN --mount=type=secret, by ID. They are never stored or logged.
          type: object
          additionalProperties:
            type: string
            contentEncoding: base64
        registry_username:
          description: The login for the build's registry.
          type: string
        registry_password:
          description: The password or token of that login; never stored or logged.
          type: string
        alias:
          description: A name for the template, which moves from any other template when this one is ready.
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        driver:
          description: "The runtime: runsc, oci or microvm."
          type: string
        writable_layer_size:
          description: Each sandbox's disk space, such as "10Gi"; a bare number means Gi.
          type: string
        exposed_ports:
          description: Ports that the proxy may reach; EXPOSE opens none.
          type: array
          items:
            type: integer
        distribution_scope:
          description: Limits the template to these hosts, by ID or address.
          type: array
          items:
            type: string
        distribution:
          description: "`eager`, the default, `on_demand` or `auto`."
          type: string
        container_overrides:
          description: The start command, size and other settings of the template's sandboxes.
          $ref: "#/components/schemas/ContainerOverride"
        priority:
          description: -100 to 100; higher is built first.
          type: integer
        with_cube_ca:
          description: Install the egress proxy's CA certificates; default true.
          type: boolean
        cube_network_config:
          description: The network policy of the template's sandboxes; by default they can open no connection.
          $ref: "#/components/schemas/NetworkConfig"
      required:
        - build
    BuildSandboxNetwork:
      description: Denies a build's sandbox all egress, or restores the build's policy.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        offline:
          description: Deny all egress.
          type: boolean
      required:
        - sandbox_id
    BuildSandboxRelease:
      description: Deletes a build's sandbox, or with `keep` leaves it to the user.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        keep:
          description: Leave the sandbox to the user, for debugging.
          type: boolean
      required:
        - sandbox_id
    BuildSandboxRequest:
      description: Asks for the sandbox of a build stage. It replaces the job's previous one.
      type: object
      properties:
        holder:
          description: With `epoch`, the builder's lease on the job.
          type: string
        epoch:
          description: The epoch of the builder's lease.
          type: integer
          format: int64
        artifact_id:
          description: The sandbox's image.
          type: string
        extra_bytes:
          description: Size of the files that are extracted over it.
          type: integer
          format: int64
        built:
          description: Registers the artifact after the master reported it missing. Such a request creates no sandbox.
          $ref: "#/components/schemas/JobReport"
    BuildSandboxResponse:
      description: Identifies the new sandbox. If it has none, the caller repeats the request once the job that distributes the image has finished.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        access_token:
          description: Authenticates to its guest.
          type: string
        await_job_id:
          description: The job that distributes the image.
          type: string
    BuildSpec:
      description: Says what a build does. It has either a `dockerfile`, or `from` and `steps`.
      type: object
      properties:
        dockerfile:
          description: The file's text.
          type: string
        target:
          description: "The stage to build; default: the last."
          type: string
        args:
          description: Values of ARG, which are stored with the job.
          type: object
          additionalProperties:
            type: string
        context:
          description: Lists uploads that are tar archives, plain or gzip. Together they are the build context; later archives replace the entries of earlier ones.
          type: array
          items:
            type: string
        whole_context:
          description: Declares that `context` has all files, and not only those that the `dockerfile` names. The ONBUILD triggers of a base image may read it only then.
          type: boolean
        as_image:
          description: Gives a template like that of a converted image. It keeps LABEL, STOPSIGNAL and HEALTHCHECK for clients, and has no probe.
          type: boolean
        labels:
          description: "With `as_image`: added to those of the image."
          type: object
          additionalProperties:
            type: string
        from:
          description: The base, as after FROM.
          type: string
        steps:
          description: The steps to apply to `from`.
          type: array
          items:
            $ref: "#/components/schemas/BuildStep"
        start_command:
          description: A shell command that replaces ENTRYPOINT and CMD.
          type: string
        ready_command:
          description: "A shell command that replaces HEALTHCHECK: a create returns once it has succeeded."
          type: string
        no_cache:
          description: Run every step, and replace its cached result.
          type: boolean
        registry:
          description: The host that the registry credentials are for.
          type: string
        network:
          description: The policy of the sandboxes that execute RUN. Internet access is allowed unless `NetworkConfig.allowInternetAccess` is false.
          $ref: "#/components/schemas/NetworkConfig"
        cpu:
          description: Cores of the sandboxes that execute RUN, such as "2" or "500m".
          type: string
        memory:
          description: Memory of the sandboxes that execute RUN, such as "2Gi".
          type: string
        disk:
          description: How much a stage may write, such as "8Gi".
          type: string
        debug_seconds:
          description: Keeps the sandbox of a failed RUN until it has been idle for that long. The job's error message names it.
          type: integer
          format: int64
    BuildStatusAnswer:
      description: The status of a job in the format of E2B clients.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        build_id:
          description: The job's ID.
          type: string
        template_id:
          description: The template's ID.
          type: string
        attempt_no:
          description: Counts the template's jobs, from 1.
          type: integer
        retry_of_job_id:
          description: The template's previous job.
          type: string
        status:
          description: "\"building\", \"ready\" or \"error\"."
          type: string
        progress:
          description: Percent complete.
          type: integer
        message:
          description: Describes the state or the failure.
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
      description: A step in the format of E2B's SDKs.
      type: object
      properties:
        type:
          description: COPY, RUN, ENV, WORKDIR or USER.
          type: string
        args:
          description: The instruction's operands.
          type: array
          items:
            type: string
        upload:
          description: "For COPY: the archive that replaces the build context."
          type: string
        force:
          description: Ignore the cache from this step on.
          type: boolean
      required:
        - type
        - args
    Caller:
      description: Describes the key that made a request.
      type: object
      properties:
        key_id:
          description: The key's ID, as the audit log names it.
          type: string
        role:
          description: What the key may do.
          type: string
          enum:
            - operator
            - member
            - read-only
        tenant:
          description: The tenant's name.
          type: string
        tenant_id:
          description: The tenant's ID.
          type: string
        grants:
          description: The tenant's rights.
          $ref: "#/components/schemas/TenantGrants"
        server_version:
          description: The release of the master that responded.
          type: string
      required:
        - key_id
        - role
        - tenant
        - tenant_id
        - grants
    CallerResponse:
      description: Contains the caller.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        caller:
          description: The key that made this request.
          $ref: "#/components/schemas/Caller"
      required:
        - requestID
        - ret
        - caller
    Capabilities:
      description: Adds and drops Linux capabilities, written as CAP_NET_RAW or NET_RAW. The host's operator must allow any beyond the default container set.
      type: object
      properties:
        add:
          description: Capabilities to add.
          type: array
          items:
            type: string
        drop:
          description: Capabilities to drop before `add` applies; ALL drops every one.
          type: array
          items:
            type: string
        add_ambient:
          description: Not supported; the server rejects it.
          type: array
          items:
            type: string
        runsc_only:
          description: Selects the runsc driver and rejects any other, so that the capabilities apply only inside gVisor. A build that starts from such a template inherits them.
          type: boolean
        microvm_only:
          description: The same for the microvm driver. At most one of the two may be set.
          type: boolean
    CloneRequest:
      description: Copies a sandbox.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        count:
          description: Number of copies; 0 means 1.
          type: integer
        memory:
          description: Include memory as well as files; absent means true if the runtime supports it.
          type: boolean
        timeout:
          description: Timeout of the copies, in seconds; -1 means none, and absent the sandbox's current one.
          type: integer
          format: int64
        mode:
          description: "`all`, the default, or `best_effort`."
          type: string
        on_timeout:
          description: "`kill` or `pause`; empty means the sandbox's current action."
          type: string
        auto_resume:
          description: Resume a paused copy when traffic arrives; absent means the sandbox's current setting.
          type: boolean
        idle_pause_ms:
          description: Idle pause of the copies, at least 100; -1 means none, and 0 the sandbox's.
          type: integer
          format: int64
        paused_retention:
          description: As in a create. The copies do not inherit the sandbox's.
          type: integer
          format: int64
      required:
        - sandbox_id
    CommandInfo:
      description: Describes a command in a sandbox. It never has the command's variables.
      type: object
      properties:
        pid:
          description: The process ID, with which the command can be watched or signaled.
          type: integer
        command:
          description: Program and arguments; a very long command is cut short, and then ends in "…".
          type: array
          items:
            type: string
        cwd:
          description: The directory in which it started.
          type: string
        exit:
          description: How it ended; absent while it runs.
          $ref: "#/components/schemas/ExecExit"
      required:
        - pid
        - command
        - cwd
    CommandsResponse:
      description: Lists the commands of a sandbox.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The commands, oldest first.
          type: array
          items:
            $ref: "#/components/schemas/CommandInfo"
      required:
        - requestID
        - ret
        - data
    CommitImage:
      description: Describes the image that a commit makes.
      type: object
      properties:
        config:
          description: The object "config" of an OCI image's configuration, in JSON.
          type: string
        exclude:
          description: Absolute paths that are left out, with all that is below them.
          type: array
          items:
            type: string
      required:
        - config
    CommitRequest:
      description: Builds a template from the files of a sandbox or a snapshot. Exactly one of `sandbox_id` and `snapshot_id` must be set.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        snapshot_id:
          description: The snapshot's ID or name.
          type: string
        alias:
          description: A name for the template, which moves from any other template when this one is ready.
          type: string
        image:
          description: Replaces the configuration of the source's image, and the start command, variables, directory and probe of its template.
          $ref: "#/components/schemas/CommitImage"
    CompatActionAnswer:
      description: The result of a CompatRequest.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        updated:
          description: Number of replicas changed.
          type: integer
      required:
        - requestID
        - ret
        - updated
    CompatAnswer:
      description: Contains a compatibility report.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The report.
          $ref: "#/components/schemas/CompatReport"
      required:
        - requestID
        - ret
        - data
    CompatNode:
      description: The compatibility status of a template on one host. A guest version is the SHA-256 digest of the guest's binary.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        node_ip:
          description: The host's IP address.
          type: string
        compat_status:
          description: OK, STALE, UNKNOWN or MISSING.
          type: string
        bound_guest_image_version:
          description: The guest that a sandbox would get on this host.
          type: string
        current_guest_image_version:
          description: The template center's guest.
          type: string
        current_agent_version:
          description: The cubelet's version.
          type: string
      required:
        - node_id
        - compat_status
    CompatReport:
      description: Gives the compatibility status of all usable templates, newest first.
      type: object
      properties:
        summary:
          description: The totals.
          $ref: "#/components/schemas/CompatSummary"
        templates:
          description: The status of each template.
          type: array
          items:
            $ref: "#/components/schemas/CompatTemplate"
      required:
        - summary
        - templates
    CompatRequest:
      description: Applies an action to the compatibility records.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        action:
          description: "`rescan` only validates the hosts; `adopt_baseline` records the current guest for replicas that have none."
          type: string
        template_id:
          description: The template, for `adopt_baseline`.
          type: string
        node_ids:
          description: The hosts, for `rescan`.
          type: array
          items:
            type: string
        all_nodes:
          description: All hosts, instead of `node_ids`.
          type: boolean
      required:
        - action
    CompatSummary:
      description: Holds the totals of a CompatReport.
      type: object
      properties:
        stale_templates:
          description: Templates with a stale replica.
          type: integer
        stale_replicas:
          description: Replicas that would not get the current guest.
          type: integer
        affected_nodes:
          description: Hosts with a stale replica.
          type: integer
        missing_replicas:
          description: Replicas that eligible hosts lack.
          type: integer
        unknown_replicas:
          description: Replicas whose guest was not recorded.
          type: integer
      required:
        - stale_templates
        - stale_replicas
        - affected_nodes
        - missing_replicas
        - unknown_replicas
    CompatTemplate:
      description: The compatibility status of one template. `overall` is STALE if any replica is stale, otherwise the first UNKNOWN or MISSING status among the hosts, otherwise OK.
      type: object
      properties:
        template_id:
          description: The template's ID.
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        overall:
          description: OK, STALE, UNKNOWN or MISSING.
          type: string
        nodes:
          description: Its status on each host.
          type: array
          items:
            $ref: "#/components/schemas/CompatNode"
      required:
        - template_id
        - instance_type
        - overall
        - nodes
    Container:
      description: Overrides a template's container settings for one sandbox. `command` and `args` behave as in ContainerOverride.
      type: object
      properties:
        name:
          description: A name for the container, which does not affect the sandbox.
          type: string
        command:
          description: The start command; replaces the entrypoint and discards its arguments.
          type: array
          items:
            type: string
        args:
          description: Replaces the start command's arguments.
          type: array
          items:
            type: string
        envs:
          description: Variables of every process.
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          description: The sandbox's size; it is an error if the template fixes another.
          $ref: "#/components/schemas/Quantity"
        no_start:
          description: Runs neither the start command nor the template's readiness probe. It excludes `command` and `args`.
          type: boolean
        hostname:
          description: Has up to 64 letters, digits, dots, hyphens and underscores. By default it is the sandbox's ID. Copies do not inherit it.
          type: string
        tmpfs:
          description: Mounts empty file systems, whose files count as memory, at up to 32 paths. Each value has Docker's options, such as "size=64m,exec".
          type: object
          additionalProperties:
            type: string
        max_processes:
          description: Limits the number of processes, or is 0. Except under gVisor, threads count too.
          type: integer
          format: int64
        working_dir:
          description: Replaces the template's working directory.
          type: string
        dns_config:
          description: Replaces the template's resolver settings.
          $ref: "#/components/schemas/DNSConfig"
        r_limit:
          description: Replaces the template's limits of each process.
          $ref: "#/components/schemas/RLimit"
        security_context:
          description: Adds to the restrictions of the template. It is an error if it would undo one.
          $ref: "#/components/schemas/SecurityContext"
        volume_mounts:
          description: Added to the template's, and replace any at the same path.
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
    ContainerImage:
      description: Identifies an artifact.
      type: object
      properties:
        image:
          description: The artifact's ID.
          type: string
        storage_media:
          description: Empty or "ext4".
          type: string
        writable_layer_size:
          description: Each sandbox's disk space, such as "10Gi"; a bare number means Gi.
          type: string
        annotations:
          description: May state the artifact's ID, digest and size, which must match, and `cube.master.rootfs.writable_layer_size`.
          type: object
          additionalProperties:
            type: string
      required:
        - image
    ContainerOverride:
      description: Replaces parts of an image's configuration in a template. `command` replaces the image's entrypoint and discards its arguments. `args` alone replaces only the arguments.
      type: object
      properties:
        command:
          description: The start command; replaces the entrypoint and discards its arguments.
          type: array
          items:
            type: string
        args:
          description: Replaces the start command's arguments.
          type: array
          items:
            type: string
        working_dir:
          description: The directory in which commands run.
          type: string
        envs:
          description: Variables of every process.
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          description: The size of each sandbox.
          $ref: "#/components/schemas/Quantity"
        probe:
          description: Readiness probe of each sandbox.
          $ref: "#/components/schemas/Probe"
        dns_config:
          description: The resolver's settings.
          $ref: "#/components/schemas/DNSConfig"
        security_context:
          description: The user and privileges of processes.
          $ref: "#/components/schemas/SecurityContext"
        r_limit:
          description: Limits of each process.
          $ref: "#/components/schemas/RLimit"
        annotations:
          description: Stored and returned, not interpreted.
          type: object
          additionalProperties:
            type: string
        volume_mounts:
          description: Host directories to mount.
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
        max_resources:
          description: Lets a create choose the CPU or memory up to this maximum, which also limits a resize. The value in `resources` is then only the default.
          $ref: "#/components/schemas/Limit"
    CreateFailure:
      description: A create that failed.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        template_id:
          description: The template's ID.
          type: string
        at:
          description: Time of the create.
          type: string
        reason:
          description: Why it failed.
          type: string
      required:
        - sandbox_id
        - template_id
        - at
        - reason
    CreateStats:
      description: Describes the creates that started in some period. The percentiles are those of the successful ones, or 0 if there are none.
      type: object
      properties:
        created:
          description: Number of creates, including those that failed or are in progress.
          type: integer
          format: int64
        failed:
          description: Number of failed creates.
          type: integer
          format: int64
        p50_ms:
          description: Median time until a sandbox runs.
          type: integer
          format: int64
        p95_ms:
          description: 95th percentile of the time until a sandbox runs.
          type: integer
          format: int64
      required:
        - created
        - failed
        - p50_ms
        - p95_ms
    CreateStep:
      description: Describes the creates of the step that starts at `at`.
      type: object
      properties:
        at:
          description: Start of the step.
          type: string
        created:
          description: Number of creates, including those that failed or are in progress.
          type: integer
          format: int64
        failed:
          description: Number of failed creates.
          type: integer
          format: int64
        p50_ms:
          description: Median time until a sandbox runs.
          type: integer
          format: int64
        p95_ms:
          description: 95th percentile of the time until a sandbox runs.
          type: integer
          format: int64
      required:
        - at
        - created
        - failed
        - p50_ms
        - p95_ms
    DNSConfig:
      description: Configures a sandbox's resolver. The network policy must allow its servers; without servers, the host's are used. If the policy lists domains, the host queries the servers on the sandbox's behalf.
      type: object
      properties:
        servers:
          description: At most 3 IPv4 addresses.
          type: array
          items:
            type: string
        searches:
          description: Search domains.
          type: array
          items:
            type: string
        options:
          description: Options of resolv.conf, such as "ndots:2".
          type: array
          items:
            type: string
    Decision:
      description: Records one attempt of the scheduler to place a sandbox.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        attempt:
          description: Counts the attempts, from 1.
          type: integer
        at:
          description: When it was made.
          type: string
        kind:
          description: "`placed`, or `refused` if no host was feasible."
          type: string
        host_id:
          description: The chosen host.
          type: string
        score:
          description: The chosen host's score, 0 to 100.
          type: number
        runner_up:
          description: The second-best host.
          type: string
        runner_up_score:
          description: The second-best host's score.
          type: number
        considered:
          description: Hosts evaluated.
          type: integer
        fit:
          description: Hosts that passed every filter.
          type: integer
        dropped:
          description: Lists the filters in execution order. Each rejected host counts for the first filter that rejected it.
          type: array
          items:
            $ref: "#/components/schemas/DropCount"
        profile:
          description: The profile of the scheduler's rules that applied.
          type: string
        relaxed:
          description: Filters that were skipped to find a host.
          type: array
          items:
            type: string
        blind:
          description: Reports that the scheduler used the last known state of the hosts, because too many became unresponsive at once.
          type: boolean
        nearest:
          description: Set for a rejection due to capacity.
          $ref: "#/components/schemas/NearestFit"
        code:
          description: Error code of a rejection.
          type: string
        reason:
          description: Error message of a rejection.
          type: string
        after:
          description: Why the previous attempt failed.
          type: string
        request:
          description: What was to be placed.
          $ref: "#/components/schemas/Placement"
        clipped:
          description: Fields that were too large to store in full.
          type: array
          items:
            type: string
        parts:
          description: "`score` by plugin, in a stored decision; a dry run has it in its response."
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
        runner_up_parts:
          description: "`runner_up_score` by plugin, in a stored decision."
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
      description: Contains the scheduling decisions for one sandbox.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: One decision for each attempt.
          type: array
          items:
            $ref: "#/components/schemas/Decision"
      required:
        - requestID
        - ret
        - data
    Detail:
      description: The description of a failure in a response body.
      type: object
      properties:
        code:
          description: Stable identifier, such as "template_not_found".
          type: string
        message:
          description: What failed, and on which object.
          type: string
        cause:
          description: The underlying error, if any.
          type: string
        remedy:
          description: What to do about it.
          type: string
        retryable:
          description: The same request may succeed later.
          type: boolean
      required:
        - code
        - message
        - cause
        - remedy
        - retryable
    DirectoryEntry:
      description: Describes a file in a sandbox. For a symbolic link, all fields but `name` describe its target, if that exists.
      type: object
      properties:
        name:
          description: The file's name, without its directory.
          type: string
        type:
          description: "\"file\", \"directory\" or \"other\"."
          type: string
        size_bytes:
          description: The file's size.
          type: integer
          format: int64
        mode:
          description: Permission bits in octal.
          type: string
        owner:
          description: The user who owns it.
          type: string
        modified_at:
          description: When it was last modified.
          type: string
        link_target:
          description: Where a symbolic link points.
          type: string
      required:
        - name
        - type
        - size_bytes
        - mode
    DirectoryResponse:
      description: One page of a directory, ordered by name.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The entries.
          type: array
          items:
            $ref: "#/components/schemas/DirectoryEntry"
        next:
          description: The cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    Download:
      description: Grants temporary access to an artifact's data. Send `token` in the X-Cube-Artifact-Token header or in the query parameter "token".
      type: object
      properties:
        url:
          description: Where to download the ext4 image.
          type: string
        token:
          description: Valid only for this artifact.
          type: string
        expires_at:
          description: When the token expires.
          type: string
      required:
        - url
        - token
        - expires_at
    Downloads:
      description: "Says how a sandbox uses a recording. It allows no traffic: the network policy decides which domains the sandbox may ask for, and the recording only changes where the responses come from."
      type: object
      properties:
        task:
          description: Names the sandbox's part of the recording, which is all that it can get. It has the form of a volume's name.
          type: string
        live:
          description: Lists the domains that are reached as usual and never stored, such as a model's. A domain with an injection rule is always live.
          type: array
          items:
            type: string
        internet_by_default:
          description: Allows all domains, unless the request or the template sets internet access or has an allow list.
          type: boolean
      required:
        - task
    DriverCapabilities:
      description: What a driver can do on one host, as far as that affects placement.
      type: object
      properties:
        saves_files:
          description: It can save files, for pauses, snapshots and commits.
          type: boolean
        saves_memory:
          description: It can save memory too.
          type: boolean
        volumes:
          description: It can mount volumes.
          type: boolean
        read_only_volumes:
          description: It can mount stored versions of volumes.
          type: boolean
        idle_pause:
          description: It supports idle pauses.
          type: boolean
        downloads:
          description: The host can record and replay its sandboxes' downloads.
          type: boolean
        gpus:
          description: It can give sandboxes the host's cards.
          type: boolean
    DropCount:
      description: The number of hosts that one filter rejected.
      type: object
      properties:
        plugin:
          description: The filter's name.
          type: string
        hosts:
          description: Number of hosts that it rejected.
          type: integer
      required:
        - plugin
        - hosts
    DroppedHost:
      description: A rejected host and the first filter that rejected it.
      type: object
      properties:
        host_id:
          description: The host's ID.
          type: string
        plugin:
          description: The filter's name.
          type: string
        reason:
          description: Why the filter rejected it.
          type: string
      required:
        - host_id
        - plugin
        - reason
    Durability:
      description: Describes the copy of a sandbox, snapshot or volume in the object store, which survives the loss of its host.
      type: object
      properties:
        status:
          description: "`DURABLE` for the latest state, `OUTDATED` for an earlier one, `PENDING` or `FAILED`."
          type: string
        as_of:
          description: When the copied state was saved.
          type: string
        stored_bytes:
          description: Size before compression; counts against the storage quota, except what it shares with the copies of its sandbox and snapshots.
          type: integer
          format: int64
        memory:
          description: The copy includes memory.
          type: boolean
        reason:
          description: Why the latest state is not durable.
          type: string
      required:
        - status
    E2BOptions:
      description: "Options that give a sandbox the behavior of E2B's:\n- Its timeout is a deadline, which activity does not postpone. Traffic resumes it for at least five minutes.\n- Without `SandboxCreateRequest.wait`, its create waits as the master's master.e2b_wait says.\n- Commands and files default to the user \"user\" if the image has one, unless a security context names a user. The start command keeps the image's user.\n- The proxy reaches servers on its loopback interface, and answers 502 while it is paused or after it has terminated."
      type: object
      properties:
        cube_sandbox:
          description: Makes the timeout an idle timeout and the default user root, as CubeSandbox's SDK expects.
          type: boolean
        internet_by_default:
          description: Allows internet access unless the request or the template sets `NetworkConfig.allowInternetAccess`.
          type: boolean
        pause_files_only:
          description: Saves no memory when the timeout pauses the sandbox.
          type: boolean
        https_ports:
          description: The ports to which the proxy speaks TLS, without verifying their certificates.
          type: array
          items:
            type: integer
    EgressEntry:
      description: Sums up a sandbox's traffic to one destination with one verdict.
      type: object
      properties:
        name:
          description: A domain or an address, chosen by the sandbox.
          type: string
        port:
          description: The destination's port; 0 for a DNS query.
          type: integer
        protocol:
          description: dns, tcp, udp, icmp or other.
          type: string
        verdict:
          description: "`allowed`, `blocked` or `failed`."
          type: string
        reason:
          description: Why it was blocked or failed.
          type: string
        allow_out:
          description: The entry of `NetworkConfig.allowOut` that would allow blocked traffic, if any.
          type: string
        count:
          description: Number of connections, requests or queries.
          type: integer
          format: int64
        sent_bytes:
          description: Traffic from the sandbox.
          type: integer
          format: int64
        received_bytes:
          description: Traffic to the sandbox.
          type: integer
          format: int64
        secrets:
          description: Names of the secrets that were injected.
          type: array
          items:
            type: string
        first_at:
          description: Time of the first event.
          type: string
        last_at:
          description: Time of the latest event.
          type: string
        download:
          description: "`missed` or `failed` if the sandbox records or replays its downloads, and this one did not work."
          type: string
        url:
          description: Of such a download, without its query; empty if it is not known.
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
      description: Contains an egress log.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        entries:
          description: The destinations, the most recently used last.
          type: array
          items:
            $ref: "#/components/schemas/EgressEntry"
        dropped:
          description: Events that the size limit has displaced.
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - entries
        - dropped
    EgressSettings:
      description: Describes how an installation filters outbound traffic.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        domain_filter:
          description: "How new policies enforce domains: by `names` or by `addresses`."
          type: string
      required:
        - requestID
        - ret
        - domain_filter
    EncryptionKeyHolder:
      description: The latest report of a running master or cloud process.
      type: object
      properties:
        role:
          description: master or cloud.
          type: string
        machine:
          description: Name of its machine.
          type: string
        pid:
          description: Its process ID there.
          type: integer
        key_ids:
          description: IDs of the keys that it has, the configured one first.
          type: array
          items:
            type: string
        checked_key_id:
          description: The current key when the process last checked and re-encrypted its role's secrets.
          type: string
        unreadable:
          description: Number of secrets that did not open at that check.
          type: integer
        examples:
          description: Names of the first unreadable secrets.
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
      description: Gives up a lost key, and all that it encrypts.
      type: object
      properties:
        confirm:
          description: The lost key's ID.
          type: string
    EncryptionKeyRotateRequest:
      description: Makes the master's new key the current one.
      type: object
      properties:
        force:
          description: Rotate even if another process lacks the new key.
          type: boolean
    EncryptionKeyStatus:
      description: Describes the installation's encryption key. A key's ID does not reveal the key.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        key_id:
          description: ID of the key for new data; empty before its first use.
          type: string
        next_key_id:
          description: ID of a configured key that awaits its rotation.
          type: string
        holders:
          description: The running processes that need the key.
          type: array
          items:
            $ref: "#/components/schemas/EncryptionKeyHolder"
      required:
        - requestID
        - ret
        - key_id
        - holders
    Endpoints:
      description: Says where clients reach the services that the master does not serve.
      type: object
      properties:
        proxy_url:
          description: The proxy's scheme, domain and port; empty if the master does not know them.
          type: string
        e2b_on_proxy:
          description: The proxy serves E2B's API at api.DOMAIN.
          type: boolean
        local_e2b_url:
          description: E2B's API, for clients on the master's machine.
          type: string
        local_proxy_url:
          description: The proxy, for clients on the master's machine.
          type: string
      required:
        - e2b_on_proxy
    EndpointsResponse:
      description: Contains the endpoints.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        endpoints:
          description: Addresses of the other services.
          $ref: "#/components/schemas/Endpoints"
      required:
        - requestID
        - ret
        - endpoints
    Envelope:
      description: Holds the fields that all JSON responses share.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
    Event:
      description: Records a change of a sandbox, template, template job, host or run.
      type: object
      properties:
        id:
          description: A UUID.
          type: string
        sequence:
          description: Position among all events; a later change of an object has a higher one.
          type: integer
          format: int64
        cursor:
          description: Continues after this event.
          type: string
        type:
          description: The object's kind and its new state, such as "sandbox.terminated".
          type: string
        timestamp:
          description: Time of the change, in RFC 3339.
          type: string
        subject:
          description: ID of the object.
          type: string
        tenant:
          description: Name of the object's owner; empty for a host.
          type: string
        tenant_id:
          description: ID of that owner.
          type: string
        from:
          description: The previous state, if the state changed.
          type: string
        reason:
          description: Why it changed, such as "request" or "timeout".
          type: string
        detail:
          description: Further facts, such as template_id and host_id.
          type: object
          additionalProperties:
            type: string
        labels:
          description: Of a sandbox, except while it starts, pauses, resumes or rolls back.
          type: object
          additionalProperties:
            type: string
        e2b_type:
          description: The type in E2B's API, if that reports the change.
          type: string
      required:
        - id
        - sequence
        - cursor
        - type
        - timestamp
        - subject
    EventsResponse:
      description: Contains a page of events.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        cursor:
          description: Pass it as the parameter after to get the events that are newer than this page.
          type: string
        data:
          description: The events.
          type: array
          items:
            $ref: "#/components/schemas/Event"
      required:
        - requestID
        - ret
        - cursor
        - data
    ExecEvent:
      description: One line of the newline-delimited JSON response to an ExecRequest. Exactly one field is set. `exit` or `error` ends the stream.
      type: object
      properties:
        pid:
          description: The command has started with this process ID.
          type: integer
        stdout:
          description: A piece of standard output.
          type: string
          contentEncoding: base64
        stderr:
          description: A piece of standard error.
          type: string
          contentEncoding: base64
        exit:
          description: The command has ended.
          $ref: "#/components/schemas/ExecExit"
        error:
          description: The stream has failed.
          $ref: "#/components/schemas/Detail"
    ExecExit:
      description: The exit status of a command.
      type: object
      properties:
        code:
          description: The exit code; 0 means success.
          type: integer
        signal:
          description: Name of the signal that terminated the command, if any.
          type: string
        signal_number:
          description: 0 if there was no signal or its number is unknown.
          type: integer
        reason:
          description: Why it was killed, if known; starts with a keyword such as "oom".
          type: string
        incident_revision:
          description: 0 while the sandbox's host has noticed no incident, and changes with each one. A caller that follows the incidents need only read them when it does.
          type: integer
          format: int64
      required:
        - code
    ExecProbe:
      description: Succeeds when the command exits with status 0 in the sandbox.
      type: object
      properties:
        command:
          description: Program and arguments.
          type: array
          items:
            type: string
      required:
        - command
    ExecRequest:
      description: Runs a command in a sandbox.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        command:
          description: Program and arguments; no shell is involved.
          type: array
          items:
            type: string
        envs:
          description: Variables, which override the sandbox's.
          type: object
          additionalProperties:
            type: string
        cwd:
          description: "Working directory, which must exist; default: the template's, or the home directory."
          type: string
        user:
          description: "NAME, UID or UID:GID; default: the sandbox's user."
          type: string
        stdin:
          description: The complete input; excludes streamed input.
          type: string
          contentEncoding: base64
        timeout_ms:
          description: Limits the run time of the process. 0 means 60 seconds. It does not apply with `detach`.
          type: integer
          format: int64
        terminal:
          description: Runs the command on a pseudo-terminal, whose output arrives as standard output. Disconnecting hangs up the terminal.
          $ref: "#/components/schemas/TerminalSize"
        detach:
          description: Return as soon as the process has started; it keeps running without input.
          type: boolean
      required:
        - sandbox_id
        - command
    ExecResizeRequest:
      description: Resizes the terminal of a process.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        pid:
          description: The process ID that the exec reported.
          type: integer
        terminal:
          description: The new size.
          $ref: "#/components/schemas/TerminalSize"
      required:
        - sandbox_id
        - pid
        - terminal
    ExecSignalRequest:
      description: Sends a signal to a process and to the processes that it started.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        pid:
          description: The process ID that the exec reported.
          type: integer
        signal:
          description: The signal's number, 1 to 64.
          type: integer
      required:
        - sandbox_id
        - pid
        - signal
    FakeCreateAnswer:
      description: The result of a dry run in CubeSandbox's format. If no host was found, ret and the HTTP status give the reason.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        host_id:
          description: The host's ID.
          type: string
        host_ip:
          description: The host's IP address.
          type: string
        select_cost:
          description: Microseconds for the decision alone.
          type: integer
          format: int64
        all_cost:
          description: Microseconds for the whole call.
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - select_cost
        - all_cost
    FileAnswer:
      description: The result of an upload.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        path:
          description: The path in the sandbox.
          type: string
        written_bytes:
          description: Size of the upload.
          type: integer
          format: int64
        mode_supported:
          description: Reports that a mode was given and the sandbox's guest supports it.
          type: boolean
      required:
        - requestID
        - ret
        - path
        - written_bytes
    FileInfoResponse:
      description: Describes one file in a sandbox.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        entry:
          description: The file that the path leads to.
          $ref: "#/components/schemas/DirectoryEntry"
      required:
        - requestID
        - ret
        - entry
    FleetStats:
      description: Sums the hosts. The amounts omit hosts that have stopped reporting.
      type: object
      properties:
        hosts:
          description: Number of registered hosts.
          type: integer
        healthy_hosts:
          description: Number of healthy hosts.
          type: integer
        allocatable:
          description: Total offered to sandboxes.
          $ref: "#/components/schemas/Amounts"
        allocated:
          description: What sandboxes have reserved.
          $ref: "#/components/schemas/Amounts"
      required:
        - hosts
        - healthy_hosts
        - allocatable
        - allocated
    FromImageRequest:
      description: Builds a template from a container image.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        source_image_ref:
          description: The container image, such as "registry.example/app:1".
          type: string
        registry_username:
          description: The login for a private image.
          type: string
        registry_password:
          description: The password or token of that login; never stored or logged.
          type: string
        alias:
          description: A name for the template, which moves from any other template when this one is ready.
          type: string
        display_name:
          description: Legacy name of `alias`.
          type: string
        instance_type:
          description: The host type; default "cubebox".
          type: string
        driver:
          description: Sandbox runtime; by default, that of each host.
          type: string
        network_type:
          description: Only "tap", the default, is supported.
          type: string
        writable_layer_size:
          description: Each sandbox's disk space, such as "10Gi"; a bare number means Gi.
          type: string
        exposed_ports:
          description: Ports that the proxy may reach.
          type: array
          items:
            type: integer
        distribution_scope:
          description: Limits the hosts that receive the template.
          type: array
          items:
            type: string
        distribution:
          description: "`eager`, the default, `on_demand` or `auto`."
          type: string
        container_overrides:
          description: The start command, size and other settings of the template's sandboxes.
          $ref: "#/components/schemas/ContainerOverride"
        priority:
          description: -100 to 100; higher is built first.
          type: integer
        envd_sha256:
          description: Digest of a custom guest, set by the server.
          type: string
        with_cube_ca:
          description: Install the egress proxy's CA certificates; default true.
          type: boolean
        cube_network_config:
          description: The network policy of the template's sandboxes; by default they can open no connection.
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          description: Legacy name of `cube_network_config`.
          $ref: "#/components/schemas/NetworkConfig"
        backend:
          description: Only "xfs", the default, is supported.
          type: string
        enable_ivshmem:
          description: True is rejected.
          type: boolean
        template_id:
          description: "Rejected: the server assigns the ID."
          type: string
        wait:
          description: "Ignored: poll the job instead."
          type: boolean
        build:
          description: Set by the server for a BuildRequest; rejected in a request.
          $ref: "#/components/schemas/BuildSpec"
        commit:
          description: Set by the server for a CommitRequest; rejected in a request.
          $ref: "#/components/schemas/CommitImage"
      required:
        - source_image_ref
    GCAnswer:
      description: Lists what a garbage collection removes, or would remove in a dry run.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        dry_run:
          description: Nothing was removed.
          type: boolean
        artifacts:
          description: The unreferenced artifacts, oldest first.
          type: array
          items:
            $ref: "#/components/schemas/GCArtifact"
        total_bytes:
          description: Sum of the artifacts' sizes.
          type: integer
          format: int64
        orphan_rows:
          description: Records of deleted hosts and templates.
          type: integer
        more:
          description: The list is incomplete.
          type: boolean
      required:
        - requestID
        - ret
        - dry_run
        - artifacts
        - total_bytes
        - orphan_rows
    GCArtifact:
      description: An unreferenced artifact.
      type: object
      properties:
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        status:
          description: BUILDING, READY, FAILED, CLEANUP_PENDING or DELETING.
          type: string
        size_bytes:
          description: Size of the ext4 image.
          type: integer
          format: int64
        unused_since:
          description: When its record last changed.
          type: string
        hosts:
          description: IDs of the hosts that have it.
          type: array
          items:
            type: string
      required:
        - artifact_id
        - status
        - size_bytes
        - unused_since
    GCRequest:
      description: Starts a garbage collection of unreferenced artifacts.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        dry_run:
          description: Report what would be done, and change nothing.
          type: boolean
    GPU:
      description: Describes the cards that a host offers, which are all of one model. It is zero for a host without any.
      type: object
      properties:
        model:
          description: The name that nvidia-smi prints, such as "NVIDIA H100 80GB HBM3".
          type: string
        driver:
          description: The version of NVIDIA's driver.
          type: string
      required:
        - model
        - driver
    GPUSpec:
      description: Asks for whole cards of one host. No other sandbox has them while the sandbox runs.
      type: object
      properties:
        count:
          description: Number of cards, up to 64; 0 means none.
          type: integer
          format: int64
        types:
          description: The acceptable models, such as "H100" or "A100-80GB"; empty means any. A card has a type if its name has all words of that type, in any case.
          type: array
          items:
            type: string
      required:
        - count
    HTTPGetProbe:
      description: Succeeds on a status from 200 to 399. It does not follow redirects.
      type: object
      properties:
        port:
          description: The sandbox's port; the host connects from outside, so not to loopback.
          type: integer
        path:
          description: The request's path; default "/".
          type: string
        host:
          description: The Host header; the request always goes to the sandbox.
          type: string
        http_headers:
          description: Up to 16 headers; they are stored with the template, so include no secrets.
          type: array
          items:
            $ref: "#/components/schemas/NameValue"
      required:
        - port
    HealthCheck:
      description: An image's HEALTHCHECK, with Docker's defaults filled in.
      type: object
      properties:
        command:
          description: The program and its arguments.
          type: array
          items:
            type: string
        interval_ms:
          description: The time between two attempts.
          type: integer
          format: int64
        timeout_ms:
          description: The timeout of one attempt.
          type: integer
          format: int64
        start_period_ms:
          description: The time from the start in which failures do not count.
          type: integer
          format: int64
        start_interval_ms:
          description: The time between two attempts in that period.
          type: integer
          format: int64
        retries:
          description: The number of failures after which the container is unhealthy.
          type: integer
      required:
        - command
        - interval_ms
        - timeout_ms
        - start_period_ms
        - start_interval_ms
        - retries
    Host:
      description: A machine that runs sandboxes.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        host_ip:
          description: The host's IP address.
          type: string
        grpc_port:
          description: The port of the host's cubelet.
          type: integer
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        drivers:
          description: Runtimes that the host offers.
          type: array
          items:
            type: string
        default_driver:
          description: For sandboxes that specify none.
          type: string
        zone:
          description: The host's zone, from cubelet.zone.
          type: string
        cluster_label:
          description: The host's cluster, from cubelet.cluster_label.
          type: string
        labels:
          description: All labels, for use in affinity rules.
          type: object
          additionalProperties:
            type: string
        operator_labels:
          description: The subset of `labels` that operators set.
          type: object
          additionalProperties:
            type: string
        version:
          description: The cubelet's release.
          type: string
        health:
          description: healthy, not_ready, cordoned, or unknown without recent heartbeats.
          type: string
        reason:
          description: Why it is not healthy.
          type: string
        cordoned:
          description: It gets no new sandboxes or templates.
          type: boolean
        drain:
          description: Progress of a drain, if there is one.
          $ref: "#/components/schemas/HostDrain"
        capacity:
          description: The machine's resources.
          $ref: "#/components/schemas/Resources"
        allocatable:
          description: Total offered to sandboxes.
          $ref: "#/components/schemas/Resources"
        allocated:
          description: What its sandboxes have reserved.
          $ref: "#/components/schemas/Resources"
        sandboxes:
          description: Number of its sandboxes.
          type: integer
        quarantined:
          description: Number of sandboxes, snapshots and volumes that it has and the database lacks.
          type: integer
        warnings:
          description: What needs an operator, with the remedy.
          type: array
          items:
            type: string
        local_templates:
          description: IDs of the artifacts on the host.
          type: array
          items:
            type: string
        cpu_util:
          description: CPU use of the whole machine, in percent.
          type: number
        usage:
          description: Measured load.
          $ref: "#/components/schemas/HostUsage"
        revision:
          description: The host's counter in its latest report.
          type: integer
          format: int64
        quota:
          description: The operator's override of its capacity.
          $ref: "#/components/schemas/HostQuotaState"
        registered_at:
          description: When it last registered.
          type: string
        heartbeat_at:
          description: Time of its latest heartbeat.
          type: string
        runsc_capabilities:
          description: The capabilities that sandboxes may add under the runsc driver.
          type: array
          items:
            type: string
        microvm_capabilities:
          description: The capabilities that sandboxes may add under the microvm driver.
          type: array
          items:
            type: string
        wake_room_bytes:
          description: The free disk space that creates leave, so that the largest paused sandbox can resume.
          type: integer
          format: int64
        gpu_model:
          description: The model of its cards, such as "NVIDIA H200", if it has any.
          type: string
        gpu_driver:
          description: The version of NVIDIA's driver for them.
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
      description: Contains one host.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The host.
          $ref: "#/components/schemas/Host"
      required:
        - requestID
        - ret
    HostCertificateRequest:
      description: Joins a host or renews its certificate.
      type: object
      properties:
        csr:
          description: PEM; its common name is the host's id.
          type: string
        token:
          description: A join token; not needed if the host has joined with this key.
          type: string
      required:
        - csr
    HostCertificateResponse:
      description: Holds PEM certificates.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        certificate:
          description: The host's new certificate.
          type: string
        ca:
          description: Every authority that the host should trust.
          type: string
      required:
        - requestID
        - ret
        - certificate
        - ca
    HostDrain:
      description: The progress of a drain.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        state:
          description: "\"draining\", \"ending\", \"overdue\" or \"drained\"; empty without a drain."
          type: string
        asked_at:
          description: When the drain was requested.
          type: string
        deadline_at:
          description: The deadline, if it has one.
          type: string
        force:
          description: Sandboxes that remain at the deadline are deleted.
          type: boolean
        sandboxes_left:
          description: Number of sandboxes on the host.
          type: integer
        sandboxes:
          description: IDs of some of the remaining sandboxes.
          type: array
          items:
            type: string
        snapshots_left:
          description: Number of snapshots on the host.
          type: integer
        volumes_left:
          description: Number of volumes on the host.
          type: integer
        quarantined_left:
          description: Number of quarantined items on the host.
          type: integer
        stranded_left:
          description: The number of sandboxes that are only in the object store, and that this host can resume but no host without a drain can. The host is not drained while there are any, and no drain deletes them.
          type: integer
        stranded:
          description: Up to 100 of those sandboxes, each with the reason.
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        deletes:
          description: Lists, in the response that starts a forced drain, what it deletes at the deadline.
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        move:
          description: Absent unless the drain moves the host's contents.
          $ref: "#/components/schemas/HostMove"
      required:
        - node_id
        - sandboxes_left
    HostDrainAnswer:
      description: Contains the progress of a drain.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The drain.
          $ref: "#/components/schemas/HostDrain"
      required:
        - requestID
        - ret
    HostDrainRequest:
      description: Drains a host.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        deadline_seconds:
          description: Time for sandboxes to end; 0 means no deadline, or immediately with `force`.
          type: integer
          format: int64
        force:
          description: Terminate the sandboxes that remain at the deadline.
          type: boolean
        move:
          description: Moves sandboxes, snapshots and volumes to other hosts. Running sandboxes are paused for the move and then resumed. It excludes `force`.
          type: boolean
    HostItem:
      description: A sandbox, snapshot or volume whose data is on one host.
      type: object
      properties:
        kind:
          description: "\"sandbox\", \"snapshot\" or \"volume\"."
          type: string
        id:
          description: The object's ID.
          type: string
        name:
          description: Its name, if it has one.
          type: string
        tenant:
          description: The tenant that owns it.
          type: string
        state:
          description: A sandbox's state, such as "paused".
          type: string
        size_bytes:
          description: Size of the saved state or the volume.
          type: integer
          format: int64
        reason:
          description: Why a drain did not move or resume it.
          type: string
        durable:
          description: Describes its copy in the object store. It is absent if there is none.
          $ref: "#/components/schemas/Durability"
      required:
        - kind
        - id
    HostItemsResponse:
      description: Contains the items that a call listed or changed.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The items.
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        kept:
          description: Lists the durable items that outlive a removed host. `data` then lists the lost ones.
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
      required:
        - requestID
        - ret
        - data
    HostLabelsRequest:
      description: Sets and removes operator labels of a host.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        set:
          description: Labels to add or replace.
          type: object
          additionalProperties:
            type: string
        remove:
          description: Keys of the labels to remove.
          type: array
          items:
            type: string
    HostListAnswer:
      description: Contains all hosts.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The hosts, ordered by ID.
          type: array
          items:
            $ref: "#/components/schemas/Host"
        next:
          description: Cursor of the next page; empty on the last.
          type: string
        total:
          description: Number of the hosts that match, on all pages.
          type: integer
      required:
        - requestID
        - ret
        - data
    HostMove:
      description: The progress of a drain that moves a host's contents.
      type: object
      properties:
        total:
          description: Sandboxes, snapshots and volumes at the start of the drain.
          type: integer
        pending:
          description: Those that are moving, or waiting for their turn.
          type: integer
        blocked:
          description: Lists up to 100 items that cannot move now. They stay usable, and the drain retries them.
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
        not_resumed:
          description: Lists up to 100 sandboxes that the drain paused and failed to resume.
          type: array
          items:
            $ref: "#/components/schemas/HostItem"
      required:
        - total
        - pending
    HostQuotaRequest:
      description: Replaces the quota of a host. For an unset field, the host uses its own value.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        expected_revision:
          description: Must be the revision of the current quota, or 0 if there is none.
          type: integer
          format: int64
        milli_cpu:
          description: CPU in thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in bytes.
          type: integer
          format: int64
        disk_bytes:
          description: Disk space in bytes.
          type: integer
          format: int64
        slots:
          description: Number of sandboxes.
          type: integer
          format: int64
        create_concurrent_num:
          description: Maximum concurrent creates; 0 means no limit.
          type: integer
          format: int64
    HostQuotaState:
      description: A host's desired quota and the revision that the host has applied.
      type: object
      properties:
        desired:
          description: The quota that the operator set.
          $ref: "#/components/schemas/Quota"
        applied_revision:
          description: The revision that the host uses.
          type: integer
          format: int64
        drift:
          description: The host has not applied the desired quota yet.
          type: boolean
      required:
        - desired
        - applied_revision
        - drift
    HostRegisterAnswer:
      description: The response to a registration.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        mark:
          description: "Absent: the host keeps its mark."
          $ref: "#/components/schemas/Mark"
        suspended:
          description: Why that mark does not match the database.
          type: string
        compared_us:
          description: "While suspended: the database's time of this comparison, in Unix microseconds."
          type: integer
          format: int64
        finalized:
          description: True. Without it, a cubelet of 0.6.0 would write older formats.
          type: boolean
        without_0_4_0:
          description: True, for the same reason.
          type: boolean
      required:
        - requestID
        - ret
    HostRegisterRequest:
      description: Registers a cubelet's host with the master.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        node_id:
          description: The host's ID.
          type: string
        host_ip:
          description: The host's IP address.
          type: string
        grpc_port:
          description: The port of the host's cubelet.
          type: integer
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        drivers:
          description: Available runtimes; empty means runsc.
          type: array
          items:
            type: string
        default_driver:
          description: For sandboxes that specify none.
          type: string
        template_cache:
          description: True; a master of 0.6.0 needs it.
          type: boolean
        egress_proxy:
          description: Can check names and inject headers.
          type: boolean
        egress_forms:
          description: True; a master of 0.6.0 needs it.
          type: boolean
        cluster_label:
          description: The host's cluster, from cubelet.cluster_label.
          type: string
        zone:
          description: The host's zone, from cubelet.zone.
          type: string
        labels:
          description: The labels that the host declares.
          type: object
          additionalProperties:
            type: string
        capacity:
          description: The machine's resources.
          $ref: "#/components/schemas/Resources"
        allocatable:
          description: Total offered to sandboxes.
          $ref: "#/components/schemas/Resources"
        version:
          description: The release that it runs.
          type: string
        revision:
          description: The host's counter; lower revisions predate this registration.
          type: integer
          format: int64
        driver_capabilities:
          description: Says what each of `drivers` can do.
          type: object
          additionalProperties:
            $ref: "#/components/schemas/DriverCapabilities"
        guest_sha256:
          description: The SHA-256 of the guest that the host supplies, if any.
          type: string
        runsc_capabilities:
          description: The capabilities that sandboxes may add under the runsc driver.
          type: array
          items:
            type: string
        microvm_capabilities:
          description: The capabilities that sandboxes may add under the microvm driver.
          type: array
          items:
            type: string
        restore:
          description: Set if the host can transfer saved state.
          $ref: "#/components/schemas/Restore"
        gpu:
          description: Describes the cards that `capacity` counts.
          $ref: "#/components/schemas/GPU"
        machine:
          description: Tells apart machines that claim one host ID, as DIRECTORY/BOOT.
          type: string
        mark:
          description: The latest that a master has sent.
          $ref: "#/components/schemas/Mark"
        has_data:
          description: It has a sandbox, snapshot, volume or artifact.
          type: boolean
        compared_us:
          description: That of the last response; it reveals a further rewind while the mark is held back.
          type: integer
          format: int64
      required:
        - node_id
        - host_ip
        - grpc_port
        - instance_type
    HostStatusAnswer:
      description: The response to a heartbeat. It holds the host's desired settings.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        quota:
          description: The quota that the host should apply.
          $ref: "#/components/schemas/Quota"
        warm:
          description: One for each of keep_warm.
          type: array
          items:
            $ref: "#/components/schemas/WarmTemplate"
        deleted_templates:
          description: Lists the templates in the request's `warm` that can no longer be used.
          type: array
          items:
            type: string
        authorities:
          description: A digest of the cluster's CAs. A joined host that has others renews its certificate.
          type: string
        artifacts_digest:
          description: Identifies the stored list of the host's artifacts. It is empty while a master may need the list itself.
          type: string
        paused_disk:
          description: "What a paused sandbox reserves: saved or full. If it is absent, the host keeps its last value."
          type: string
        sleepers_stay:
          description: The reason why the master cannot evict the host's paused sandboxes now. If it is absent, it may.
          type: string
        retired_runtimes:
          description: Lists the versions of runsc that were retired for the whole installation. A host never forgets one.
          type: array
          items:
            type: string
        mark:
          description: "Absent: the host keeps its mark."
          $ref: "#/components/schemas/Mark"
        suspended:
          description: Why that mark does not match the database.
          type: string
        compared_us:
          description: "While suspended: the database's time of this comparison, in Unix microseconds."
          type: integer
          format: int64
        finalized:
          description: True. Without it, a cubelet of 0.6.0 would write older formats.
          type: boolean
        without_0_4_0:
          description: True, for the same reason.
          type: boolean
      required:
        - requestID
        - ret
    HostStatusRequest:
      description: A cubelet's heartbeat. The master rejects that of an unregistered host with host_unknown, and the cubelet then registers again.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        ready:
          description: The host can take sandboxes.
          type: boolean
        reason:
          description: Why it is not ready.
          type: string
        allocated:
          description: What its sandboxes have reserved.
          $ref: "#/components/schemas/Resources"
        sandboxes:
          description: Number of its sandboxes.
          type: integer
        local_templates:
          description: IDs of complete, verified artifacts.
          type: array
          items:
            type: string
        cpu_util:
          description: CPU use of the whole machine, in percent.
          type: number
        revision:
          description: Increases with each admission, release and report, so a report with a lower one is out of date. Zero means that the host has no counter.
          type: integer
          format: int64
        allocatable:
          description: The current capacity for sandboxes. If it is absent, the registered value applies.
          $ref: "#/components/schemas/Resources"
        warm:
          description: Number of warm sandboxes by template ID.
          type: object
          additionalProperties:
            type: integer
        keep_warm:
          description: Template aliases or IDs for the master to resolve.
          type: array
          items:
            type: string
        quota_revision:
          description: Revision of the quota in effect.
          type: integer
          format: int64
        metric_age_ms:
          description: Age of the measurements; relative, to avoid clock skew.
          type: integer
          format: int64
        cpu_type:
          description: The processor's type.
          type: string
        cpu_load_usage:
          description: Runnable tasks.
          type: number
        mem_load_mb_usage:
          description: Memory in use on the whole machine, in MiB.
          type: integer
          format: int64
        data_disk_usage_per:
          description: Percent used of the data directory's disk.
          type: number
        storage_disk_usage_per:
          description: Percent used of the disk of artifacts and writable layers.
          type: number
        sys_disk_usage_per:
          description: Percent used of the root file system.
          type: number
        realtime_create_num:
          description: Creates in progress.
          type: integer
          format: int64
        create_concurrent_num:
          description: Maximum concurrent creates; 0 means no limit.
          type: integer
          format: int64
        max_mvm_num:
          description: Maximum number of sandboxes; 0 means the configured limit.
          type: integer
          format: int64
        secrets:
          description: Has the version of the secrets that the host holds for each running sandbox with injection rules, by ID. It is 0 if the host has none, as after a restart.
          type: object
          additionalProperties:
            type: integer
            format: int64
        idle:
          description: Has the generations of some sandboxes whose idle pause is due, by ID.
          type: object
          additionalProperties:
            type: integer
            format: int64
        same_local_templates:
          description: Replaces an unchanged list of artifacts. It is the artifacts_digest of the last response.
          type: string
        sleepers:
          description: Absent unless paused sandboxes reserve only what they saved.
          $ref: "#/components/schemas/Sleepers"
        disk_wanted:
          description: The disk space that operations wait for, and that the eviction of paused sandboxes would free.
          type: integer
          format: int64
        disk:
          description: Identifies the file system of the host's data, until the machine restarts.
          type: string
        machine:
          description: Tells apart machines that claim one host ID, as DIRECTORY/BOOT.
          type: string
        mark:
          description: The latest that a master has sent.
          $ref: "#/components/schemas/Mark"
        has_data:
          description: It has a sandbox, snapshot, volume or artifact.
          type: boolean
        compared_us:
          description: That of the last response; it reveals a further rewind while the mark is held back.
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
    HostUsage:
      description: Holds a host's measured load. Disk usage is in percent.
      type: object
      properties:
        cpu_type:
          description: The processor's type.
          type: string
        cpu_load_usage:
          description: Runnable tasks.
          type: number
        mem_load_mb_usage:
          description: Memory in use on the whole machine, in MiB.
          type: integer
          format: int64
        data_disk_usage_per:
          description: Percent used of the data directory's disk.
          type: number
        storage_disk_usage_per:
          description: Percent used of the disk of artifacts and writable layers.
          type: number
        sys_disk_usage_per:
          description: Percent used of the root file system.
          type: number
        realtime_create_num:
          description: Creates in progress.
          type: integer
          format: int64
        create_concurrent_num:
          description: Maximum concurrent creates; 0 means no limit.
          type: integer
          format: int64
        max_mvm_num:
          description: Maximum number of sandboxes; 0 means the configured limit.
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
    HostUseResponse:
      description: Says whether a host ID is in use.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        registered:
          description: A host has this ID, whether or not it still reports.
          type: boolean
      required:
        - requestID
        - ret
        - registered
    ImageConfig:
      description: The runtime configuration of an image.
      type: object
      properties:
        entrypoint:
          description: The image's ENTRYPOINT.
          type: array
          items:
            type: string
        cmd:
          description: The image's CMD.
          type: array
          items:
            type: string
        env:
          description: Its variables, as NAME=VALUE.
          type: array
          items:
            type: string
        working_dir:
          description: The directory in which commands run.
          type: string
        user:
          description: The image's USER.
          type: string
        devcontainer:
          description: The label devcontainer.metadata.
          type: string
        users:
          description: Uids by name, if a build made the image.
          type: object
          additionalProperties:
            type: integer
        health_check:
          description: Docker's Healthcheck object in JSON, if the image has a check.
          type: string
        stop_signal:
          description: The image's STOPSIGNAL.
          type: string
        labels:
          description: The image's labels.
          type: object
          additionalProperties:
            type: string
    Incident:
      description: Something that Paddock or its surroundings did to a sandbox, once or several times.
      type: object
      properties:
        kind:
          description: crash, host_lost, host_disk_full, egress_proxy, resolver, upstream_proxy, memory_limit, disk_limit, process_limit, download_missed or download_failed. Later releases may add values.
          type: string
        subject:
          description: The destination or the URL, if the incident concerns one.
          type: string
        detail:
          description: What happened.
          type: string
        count:
          description: How often it happened, at least.
          type: integer
          format: int64
        first_at:
          description: When it first happened or was noticed.
          type: string
        last_at:
          description: When it last did.
          type: string
      required:
        - kind
        - detail
        - count
        - first_at
        - last_at
    IncidentsResponse:
      description: Contains the incidents of a sandbox.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        incidents:
          description: In the order in which they became known.
          type: array
          items:
            $ref: "#/components/schemas/Incident"
        incomplete:
          description: Why the list may lack incidents; empty if it is complete.
          type: string
        now:
          description: When the list was read, by the clock of the sandbox's host.
          type: string
      required:
        - requestID
        - ret
        - incidents
        - now
    InjectRule:
      description: Sets a header on a sandbox's HTTPS requests to a domain. The host adds it, so the sandbox never has its value. A rule allows no traffic.
      type: object
      properties:
        domain:
          description: Such as example.com or *.example.com.
          type: string
        header:
          description: Name of the header to set, or ?NAME for a query parameter.
          type: string
        value:
          description: Text in which ${secrets.NAME} stands for a Secret. "Basic USER:PASSWORD" is sent in base64. The server encrypts literal text and returns it as ${sealed.DATA}, which is valid only in the same rule.
          type: string
        methods:
          description: Limits the rule to these HTTP methods.
          type: array
          items:
            type: string
        paths:
          description: Limits the rule to these paths, each exact or a prefix followed by *.
          type: array
          items:
            type: string
      required:
        - domain
        - header
        - value
    Installation:
      description: Describes what an installation's database says about itself.
      type: object
      properties:
        id:
          description: Ties stores and hosts to this database.
          type: string
        format:
          description: The newest format of stored data that may be written; below `latest_format` until an upgrade is finalized.
          type: integer
        latest_format:
          description: The newest format that this release knows.
          type: integer
        suspensions:
          description: Reasons why deletion is suspended.
          type: array
          items:
            $ref: "#/components/schemas/Suspension"
        finalized:
          description: False from an upgrade until it is finalized.
          type: boolean
        processes:
          description: The control roles and hosts that are known to be running.
          type: array
          items:
            $ref: "#/components/schemas/RoleProcess"
      required:
        - id
        - format
        - latest_format
        - finalized
    InstallationResponse:
      description: Holds the installation.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        installation:
          description: Its identity, format and processes.
          $ref: "#/components/schemas/Installation"
      required:
        - requestID
        - ret
        - installation
    IntValue:
      description: An optional integer.
      type: object
      properties:
        value:
          description: The integer.
          type: integer
          format: int64
      required:
        - value
    Job:
      description: An asynchronous build, redo or migration of a template.
      type: object
      properties:
        job_id:
          description: The job's ID.
          type: string
        template_id:
          description: The template's ID.
          type: string
        request_id:
          description: The request that started it.
          type: string
        attempt_no:
          description: Counts the template's jobs, from 1.
          type: integer
        retry_of_job_id:
          description: The template's previous job.
          type: string
        operation:
          description: CREATE, REDO or MIGRATE.
          type: string
        redo_mode:
          description: ALL, NODES, FAILED_ONLY or FAILED_NODES.
          type: string
        redo_scope:
          description: The hosts that a redo was limited to.
          type: array
          items:
            type: string
        resume_phase:
          description: The phase in which a redo started.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        template_spec_fingerprint:
          description: Digest of the template's settings, by which equal requests are recognized.
          type: string
        priority:
          description: -100 to 100; higher is built first.
          type: integer
        queue_position:
          description: Set while PENDING; 1 is next.
          type: integer
        queue_length:
          description: Number of waiting jobs; set while PENDING.
          type: integer
        status:
          description: "The job's status: PENDING, RUNNING, BUILT, and finally READY or FAILED."
          type: string
        phase:
          description: The current step, such as PULLING, BUILDING_EXT4 or DISTRIBUTING.
          type: string
        progress:
          description: Percent complete.
          type: integer
        error_message:
          description: Why it failed, or a warning about its result.
          type: string
        error_code:
          description: The error code of a failure.
          type: string
        error_remedy:
          description: The usual remedy for `error_code`.
          type: string
        expected_node_count:
          description: Hosts that should get the template.
          type: integer
        ready_node_count:
          description: Hosts on which it is ready.
          type: integer
        failed_node_count:
          description: Hosts on which it failed.
          type: integer
        template_status:
          description: The template's status, such as READY or PARTIALLY_READY.
          type: string
        artifact_status:
          description: The artifact's status, such as BUILDING or READY.
          type: string
        pull_total_bytes:
          description: Size of the image's layers.
          type: integer
          format: int64
        pull_downloaded_bytes:
          description: How much of the layers has been pulled.
          type: integer
          format: int64
        pull_total_layers:
          description: Number of the image's layers.
          type: integer
        pull_completed_layers:
          description: Number of layers that have been pulled.
          type: integer
        pull_speed_bps:
          description: Speed of the pull, in bytes per second.
          type: integer
          format: int64
        alias:
          description: The alias that the template gets when it is ready.
          type: string
        source_image_ref:
          description: The container image, such as "registry.example/app:1".
          type: string
        source_image_digest:
          description: The digest that the image's reference resolved to.
          type: string
        artifact:
          description: The ext4 image, once there is one.
          $ref: "#/components/schemas/Artifact"
        phase_started_ms:
          description: Start of each phase, in Unix milliseconds.
          type: object
          additionalProperties:
            type: integer
            format: int64
        created_at:
          description: When it was created.
          type: string
        updated_at:
          description: When it last changed.
          type: string
        resources:
          description: The size of each sandbox of the template.
          $ref: "#/components/schemas/TemplateResources"
        warnings:
          description: Describe the parts of the image's configuration that the template does not apply.
          type: array
          items:
            type: string
      required:
        - job_id
        - status
        - progress
    JobAnswer:
      description: Contains one job.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        job:
          description: The job; poll it until it is READY or FAILED.
          $ref: "#/components/schemas/Job"
        download:
          description: A link to the artifact; set only on request.
          $ref: "#/components/schemas/Download"
      required:
        - requestID
        - ret
    JobLogAnswer:
      description: Contains lines of a job's log, oldest first.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        job_id:
          description: The job's ID.
          type: string
        status:
          description: "The job's status: PENDING, RUNNING, BUILT, and finally READY or FAILED."
          type: string
        lines:
          description: The lines after the requested one.
          type: array
          items:
            $ref: "#/components/schemas/JobLogLine"
        next:
          description: The value of after for the next call.
          type: integer
          format: int64
        ended:
          description: The job has finished and no more lines follow.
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
      description: One line of a job's log.
      type: object
      properties:
        seq:
          description: The line's number.
          type: integer
          format: int64
        at:
          description: When it was logged.
          type: string
        source:
          description: "\"master\" or \"templatecenter\"."
          type: string
        line:
          description: The text.
          type: string
      required:
        - seq
        - at
        - source
        - line
    JobReport:
      description: "The template center's report on a job to the master: progress, BUILT with the artifact, or FAILED. Omitted fields keep their values."
      type: object
      properties:
        status:
          description: RUNNING, BUILT, FAILED.
          type: string
        phase:
          description: The current step, such as PULLING, BUILDING_EXT4 or DISTRIBUTING.
          type: string
        progress:
          description: Percent complete.
          type: integer
        error_message:
          description: Why the build failed.
          type: string
        error_code:
          description: The error code of a failure.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        source_image_digest:
          description: The digest that the image's reference resolved to.
          type: string
        template_spec_fingerprint:
          description: Digest of the template's settings, by which equal requests are recognized.
          type: string
        pull_total_bytes:
          description: Size of the image's layers.
          type: integer
          format: int64
        pull_downloaded_bytes:
          description: How much of the layers has been pulled.
          type: integer
          format: int64
        pull_total_layers:
          description: Number of the image's layers.
          type: integer
        pull_completed_layers:
          description: Number of layers that have been pulled.
          type: integer
        pull_speed_bps:
          description: Speed of the pull, in bytes per second.
          type: integer
          format: int64
        holder:
          description: With `epoch`, the builder's lease on the job.
          type: string
        epoch:
          description: The epoch of the builder's lease.
          type: integer
          format: int64
        log:
          description: Log lines since the last report.
          type: array
          items:
            $ref: "#/components/schemas/LogEntry"
        log_from:
          description: The 1-based position of the first line of `log` in this builder's log, or 0 if it is unknown.
          type: integer
          format: int64
        template_id:
          description: The template's ID.
          type: string
        content_key:
          description: Digest of the build's inputs; builds with the same key share an artifact.
          type: string
        ext4_path:
          description: Where the store keeps the artifact.
          type: string
        ext4_sha256:
          description: SHA-256 of the ext4 image, in hex.
          type: string
        ext4_size_bytes:
          description: Size of the ext4 image.
          type: integer
          format: int64
        manifest_sha256:
          description: Digest of the chunk manifest, if there is one.
          type: string
        storage_backend:
          description: "\"dir\" or \"s3\"."
          type: string
        object_key:
          description: The artifact's key in the store.
          type: string
        image_config:
          description: The image's runtime configuration.
          $ref: "#/components/schemas/ImageConfig"
        reused:
          description: An identical artifact already existed.
          type: boolean
        warnings:
          description: Parts of the image's configuration that the template does not apply.
          type: array
          items:
            type: string
        probe:
          description: The probe of HEALTHCHECK.
          $ref: "#/components/schemas/Probe"
    JoinToken:
      description: A secret that the master shows only once. It also identifies the cluster's CA.
      type: object
      properties:
        token:
          description: The secret for `paddock host join`.
          type: string
        master:
          description: The URL at which hosts reach the master.
          type: string
        expires_at:
          description: When it expires, as an RFC 3339 string.
          type: string
          format: date-time
      required:
        - token
        - master
        - expires_at
    JoinTokenRequest:
      description: Asks for a token with which hosts join a cluster that uses TLS.
      type: object
      properties:
        ttl_seconds:
          description: "How long the token is valid, at most 7 days; 0: one hour."
          type: integer
          format: int64
        uses:
          description: "How many hosts may join; 0: one."
          type: integer
        node_id:
          description: Limits the token to one host id, and lets it replace a host that has joined or was revoked under that id.
          type: string
    JoinTokenResponse:
      description: Carries a new join token.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        join_token:
          description: The new token.
          $ref: "#/components/schemas/JoinToken"
      required:
        - requestID
        - ret
        - join_token
    Key:
      description: An API key. The server stores only a hash of its secret.
      type: object
      properties:
        id:
          description: The key's ID, which is also the actor in the audit log.
          type: string
        secret:
          description: The key itself; only in the response to a create.
          type: string
        tenant:
          description: Name of its tenant.
          type: string
        role:
          description: "`operator`, `member` or `read-only`."
          type: string
        name:
          description: A description.
          type: string
        user:
          description: Whom the key stands for in the Workspace API.
          type: string
        status:
          description: "`ACTIVE`, `EXPIRED` or `REVOKED`."
          type: string
        created_at:
          description: When it was created.
          type: string
        expires_at:
          description: When it expires, if ever.
          type: string
        revoked_at:
          description: When it was revoked.
          type: string
      required:
        - id
        - tenant
        - role
        - user
        - status
        - created_at
    KeyCreateRequest:
      description: Creates an API key.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        tenant:
          description: "A tenant's name or ID. It is required unless `role` is `operator`: such keys belong to the operator's tenant."
          type: string
        role:
          description: "`operator`, `read-only`, or the default, `member`."
          type: string
        name:
          description: A description of at most 200 bytes.
          type: string
        expires_in_seconds:
          description: "The key's lifetime; 0: it never expires."
          type: integer
          format: int64
        user:
          description: "Whom the key stands for in the Workspace API; empty: the key's ID. The user becomes a member of the tenant."
          type: string
        admin:
          description: Makes that user an administrator of the tenant in the Workspace API, as the user of an operator key always is.
          type: boolean
    KeyListResponse:
      description: Contains a page of keys, ordered by ID.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The keys, without their secrets.
          type: array
          items:
            $ref: "#/components/schemas/Key"
        next:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    KeyResponse:
      description: Contains one key.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        key:
          description: The key.
          $ref: "#/components/schemas/Key"
        webhook_ids:
          description: The webhooks that a revoked key has made. They keep sending, and a warning names each.
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
    KeyRevokeRequest:
      description: Revokes a key.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        id:
          description: The key's ID.
          type: string
      required:
        - id
    KeyValue:
      description: An environment variable.
      type: object
      properties:
        key:
          description: The variable's name.
          type: string
        value:
          description: Its value, taken literally.
          type: string
      required:
        - key
        - value
    KnownRequest:
      description: Asks which sandboxes have a route.
      type: object
      properties:
        sandbox_ids:
          description: Up to 1000 IDs.
          type: array
          items:
            type: string
      required:
        - sandbox_ids
    KnownResponse:
      description: The response to a KnownRequest.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        sandbox_ids:
          description: Those that exist, even if they have terminated.
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
    Limit:
      description: The maximum CPU and memory of a sandbox.
      type: object
      properties:
        cpu:
          description: Cores, such as "2" or "500m".
          type: string
        mem:
          description: Memory, such as "512Mi" or "4Gi".
          type: string
    LogEntry:
      description: A line of a build log.
      type: object
      properties:
        at_ms:
          description: Unix milliseconds.
          type: integer
          format: int64
        line:
          description: The text.
          type: string
      required:
        - at_ms
        - line
    LookupMatch:
      description: An object that has a given ID or name.
      type: object
      properties:
        kind:
          description: The object's type.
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
          description: Its ID, or for a volume its name.
          type: string
        name:
          description: Its name or alias, if it has one.
          type: string
        parent_id:
          description: A job's template, or a snapshot's sandbox.
          type: string
      required:
        - kind
        - id
    LookupResponse:
      description: Contains the matches of a lookup.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The matches that the key can see.
          type: array
          items:
            $ref: "#/components/schemas/LookupMatch"
      required:
        - requestID
        - ret
        - data
    Mark:
      description: Ties the data of a host to a database. An empty one means that the host has none.
      type: object
      properties:
        installation:
          description: The installation's ID.
          type: string
        name:
          description: The location's name when it got the mark.
          type: string
        counter:
          description: Reveals a database that is older than the host.
          type: integer
          format: int64
      required:
        - installation
        - name
        - counter
    MigrateAnswer:
      description: Contains the job of a migration, or the plan of a dry run.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        job:
          description: The job; poll it until it is READY or FAILED.
          $ref: "#/components/schemas/Job"
        plan:
          description: What would be done; only in a dry run.
          $ref: "#/components/schemas/MigratePlan"
      required:
        - requestID
        - ret
    MigratePlan:
      description: Describes what a migration would do.
      type: object
      properties:
        template_id:
          description: The template's ID.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        from:
          description: "\"dir\", \"s3\", or \"master\" for the master's own disk."
          type: string
        to:
          description: "The configured store: \"dir\" or \"s3\"."
          type: string
        moves:
          description: False if the artifact is already in the target store.
          type: boolean
        bytes_to_move:
          description: How much would be copied.
          type: integer
          format: int64
        shared_templates:
          description: Other templates with the same artifact.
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
      description: Moves a template's artifact to the configured artifact store.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        template_id:
          description: The template's ID or alias.
          type: string
        dry_run:
          description: Report what would be done, and change nothing.
          type: boolean
    NameValue:
      description: An HTTP header.
      type: object
      properties:
        name:
          description: The header's name.
          type: string
        value:
          description: The header's value.
          type: string
      required:
        - name
        - value
    NamedVolume:
      description: A disk with a size limit that outlives sandboxes. It is placed with the first sandbox that mounts it, and later sandboxes run on that host unless it is durable.
      type: object
      properties:
        name:
          description: Unique within its tenant.
          type: string
        tenant:
          description: Name of its owner.
          type: string
        volume_id:
          description: Names its data on the host; empty without a host.
          type: string
        status:
          description: "`AVAILABLE`, `IN_USE`, `LOST` or `DELETING`."
          type: string
        size_bytes:
          description: Its size limit.
          type: integer
          format: int64
        host_id:
          description: The host that stores it; empty until a sandbox has mounted it.
          type: string
        sandbox_id:
          description: The sandbox that holds it.
          type: string
        created_at:
          description: When it was created.
          type: string
        durable:
          description: Describes its copy in the object store. It is absent if there is none.
          $ref: "#/components/schemas/Durability"
        version:
          description: Names its durable copy, for read-only mounts.
          type: string
      required:
        - name
        - status
        - size_bytes
        - created_at
    NamedVolumeMount:
      description: Mounts a NamedVolume in a sandbox. Its top directory starts empty, owned by root with mode 1777.
      type: object
      properties:
        name:
          description: The volume's name.
          type: string
        path:
          description: Absolute path in the sandbox; empty with `downloads`.
          type: string
        read_only:
          description: Mounts a stored version, which never changes. Any number of sandboxes can do so, on any host, and none of them holds the volume.
          type: boolean
        version:
          description: Selects the version of a read-only mount; empty means the latest state. In a response it is the version that the sandbox sees.
          type: string
        size_bytes:
          description: Creates a missing volume of this size together with the sandbox. A create that waits for quota then holds none of it, and one that fails leaves no volume.
          type: integer
          format: int64
        downloads:
          description: Makes the volume a recording of the sandbox's downloads, which the sandbox itself cannot see. A writable mount records, and a read-only mount replays. A sandbox has at most one recording.
          $ref: "#/components/schemas/Downloads"
      required:
        - name
        - path
    NearestFit:
      description: The host with the smallest shortfall among those that lacked only capacity.
      type: object
      properties:
        host_id:
          description: The host's ID.
          type: string
        short:
          description: Additional resources that the host would need.
          $ref: "#/components/schemas/Resources"
        text:
          description: The shortfall in words.
          type: string
      required:
        - host_id
        - short
        - text
    Needs:
      description: What saved state requires of a host. Only memory needs more than an architecture.
      type: object
      properties:
        arch:
          description: The CPU architecture, such as amd64.
          type: string
        runtime:
          description: Version of the runtime that saved the memory.
          type: string
        cpu_features:
          description: Names of CPU features.
          type: array
          items:
            type: string
        guest:
          description: The memory comes with a guest other than its template's.
          type: boolean
        areas:
          description: The copy has live pages in place of an archive and an image.
          type: boolean
        gpu:
          description: The model and the driver of the cards that the memory was saved with.
          type: string
    NetworkConfig:
      description: "A sandbox's network policy. Outbound traffic is denied unless the policy allows it. Of two entries that match, the more specific one wins: a name is more specific than a network, and a denial wins a tie."
      type: object
      properties:
        allowInternetAccess:
          description: Allows all public addresses. The default is false.
          type: boolean
        allowOut:
          description: Lists domains (including wildcards such as *.example.com), NAME:PORT for one TCP port, IPv4 addresses and CIDR blocks. Private addresses must be listed explicitly.
          type: array
          items:
            type: string
        denyOut:
          description: Destinations to deny, in the form of `allowOut` but without ports.
          type: array
          items:
            type: string
        inject:
          description: Sets headers on HTTPS requests. Templates and builds cannot have such rules.
          type: array
          items:
            $ref: "#/components/schemas/InjectRule"
        rules:
          description: CubeSandbox's list. The server translates it to `inject`, and rejects rules that have no exact equivalent.
          type: array
          items: {}
        allowPublicTraffic:
          description: Lets anyone reach the sandbox's ports through the proxy. The default is true. If it is false, the proxy requires the sandbox's traffic token, and the guest API requires its access token.
          type: boolean
        maskRequestHost:
          description: Replaces the Host header of proxied requests. ${PORT} in it expands to the port. By default the header is unchanged.
          type: string
    PathsResponse:
      description: Has the default directories of a user in a sandbox.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        home:
          description: The directory that ~ stands for.
          type: string
        working_dir:
          description: Where a command without a cwd starts.
          type: string
      required:
        - requestID
        - ret
        - home
        - working_dir
    PauseRequest:
      description: Pauses a sandbox.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandboxID:
          description: Legacy name of `sandbox_id`.
          type: string
        memory:
          description: Saves memory as well as files, so that processes continue after a resume. Absent means true if the runtime supports it.
          type: boolean
        durable:
          description: Waits until the saved state is in the object store, also if the sandbox was already paused. After "not_durable" the sandbox is paused on its host.
          type: boolean
    PendingHost:
      description: A host that has not removed an artifact yet. The master retries until the host has, or until an operator removes the host.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        reason:
          description: Why it has not.
          type: string
      required:
        - node_id
    Placement:
      description: The input of a scheduling decision.
      type: object
      properties:
        template_id:
          description: The template's ID.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        driver:
          description: "The runtime: runsc, oci or microvm."
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        resources:
          description: What the sandbox needs.
          $ref: "#/components/schemas/Resources"
        labels:
          description: The sandbox's labels.
          type: object
          additionalProperties:
            type: string
        distribution_scope:
          description: Eligible hosts or zones.
          type: array
          items:
            type: string
        affinity:
          description: Constraints on the host's labels.
          $ref: "#/components/schemas/AffinityTerms"
        direct_host:
          description: The host that the request selected explicitly.
          type: string
        force:
          description: Accept `direct_host` even if it is cordoned, full or not ready.
          type: boolean
        excluded:
          description: Hosts of failed attempts.
          type: array
          items:
            type: string
        tenant:
          description: The key under which the create took turns in the admission queue.
          type: string
        seed:
          description: 64-bit number that breaks ties.
          type: string
      required:
        - resources
        - seed
    Preferred:
      description: Raises the score of hosts that meet all of its requirements.
      type: object
      properties:
        weight:
          description: The term's importance, 1 to 100.
          type: integer
        term:
          description: Requirements that must all hold.
          type: array
          items:
            $ref: "#/components/schemas/Requirement"
      required:
        - weight
        - term
    PreviewAnswer:
      description: Shows how the master would process a create request.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        api_request:
          description: As received.
          $ref: "#/components/schemas/SandboxCreateRequest"
        merged_request:
          description: Merged with the template.
          $ref: "#/components/schemas/SandboxCreateRequest"
        cubelet_request:
          description: As it would be sent to the host.
      required:
        - requestID
        - ret
    Probe:
      description: A readiness probe. A create returns after the probe succeeds, and a template is ready on a host after the probe succeeds in a trial sandbox there. Zero fields take their defaults.
      type: object
      properties:
        probe_handler:
          description: What to check.
          $ref: "#/components/schemas/ProbeHandler"
        initial_delay_ms:
          description: Delay before the first attempt.
          type: integer
          format: int64
        initial_delay_seconds:
          description: Added to `initial_delay_ms`.
          type: integer
          format: int64
        timeout_ms:
          description: Timeout of all attempts together; default 30000.
          type: integer
          format: int64
        timeout_seconds:
          description: Added to `timeout_ms`.
          type: integer
          format: int64
        period_ms:
          description: Interval between attempts; default 500.
          type: integer
          format: int64
        probe_timeout_ms:
          description: Timeout of one attempt; default 5000.
          type: integer
          format: int64
        success_threshold:
          description: Consecutive successes; default 1.
          type: integer
        failure_threshold:
          description: Consecutive failures; by default only the timeout applies.
          type: integer
      required:
        - probe_handler
    ProbeHandler:
      description: Selects the kind of probe. Exactly one field must be set.
      type: object
      properties:
        http_get:
          description: Send an HTTP request.
          $ref: "#/components/schemas/HTTPGetProbe"
        tcp_socket:
          description: Open a connection.
          $ref: "#/components/schemas/TCPSocketProbe"
        exec:
          description: Run a command.
          $ref: "#/components/schemas/ExecProbe"
    ProcessReport:
      description: Says that a control role is running, or has stopped.
      type: object
      properties:
        id:
          description: New for each start.
          type: string
        role:
          description: Such as "proxy" or "controller".
          type: string
        machine:
          description: Name of its machine.
          type: string
        version:
          description: The release that it runs.
          type: string
        stopped:
          description: The process is ending.
          type: boolean
      required:
        - id
        - role
        - version
    PruneUploadsResponse:
      description: Contains the result of removing a tenant's uploads.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        pruned:
          description: What was removed.
          $ref: "#/components/schemas/PrunedUploads"
      required:
        - requestID
        - ret
        - pruned
    PrunedUploads:
      description: Says what a prune has removed, or would remove in a dry run.
      type: object
      properties:
        steps:
          description: The number of cached build steps and base layers.
          type: integer
        uploads:
          description: The number of build contexts, image layers and other uploads.
          type: integer
        freed_bytes:
          description: Their total size.
          type: integer
          format: int64
        kept:
          description: The number of uploads that remain because a build may need them.
          type: integer
      required:
        - steps
        - uploads
        - freed_bytes
        - kept
    PullRequest:
      description: Prepares an image for creates.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        image:
          description: An image in a registry.
          type: string
        registry_username:
          description: The login for a private image.
          type: string
        registry_password:
          description: The password or token of that login; never stored or logged.
          type: string
      required:
        - image
    Quantity:
      description: Requests resources as quantities with units.
      type: object
      properties:
        cpu:
          description: Cores, such as "2" or "500m".
          type: string
        mem:
          description: Memory, such as "512Mi" or "4Gi".
          type: string
        shm:
          description: The size of /dev/shm, 64Mi by default. Files there count as memory.
          type: string
        limit:
          description: "Must equal the request if it is set: a sandbox cannot exceed its request."
          $ref: "#/components/schemas/Limit"
        default_cpu:
          description: Says that the CPU of a create is only its client's default. A template's fixed size then replaces it, instead of failing the create.
          type: boolean
        default_mem:
          description: Says the same of the memory. Running out of such memory is an incident.
          type: boolean
        default_disk:
          description: Says that the create's writable layer size is only its client's default, so that filling it is an incident.
          type: boolean
        gpu:
          description: Asks for NVIDIA cards, which needs the grant "gpus". A create's replaces the template's.
          $ref: "#/components/schemas/GPUSpec"
    Quota:
      description: Overrides the resources that a host offers to sandboxes. For an unset field, the host uses its own value.
      type: object
      properties:
        revision:
          description: Increases with each change; 0 if no quota was ever set.
          type: integer
          format: int64
        milli_cpu:
          description: CPU in thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in bytes.
          type: integer
          format: int64
        disk_bytes:
          description: Disk space in bytes.
          type: integer
          format: int64
        slots:
          description: Number of sandboxes.
          type: integer
          format: int64
        create_concurrent_num:
          description: Maximum concurrent creates; 0 means no limit.
          type: integer
          format: int64
      required:
        - revision
    RLimit:
      description: Holds per-process resource limits.
      type: object
      properties:
        no_file:
          description: Maximum open files; 0 means 1048576.
          type: integer
          format: int64
    ReadyResponse:
      description: The body of a successful readiness check.
      type: object
      properties:
        status:
          description: Always "ok".
          type: string
      required:
        - status
    RecoverRequest:
      description: Brings a restored database up to date with the object store.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        dry_run:
          description: Report what would be done, and change nothing.
          type: boolean
        take_over:
          description: Claims the stores and hosts that belong to another database.
          type: boolean
        discard:
          description: Deletes the data in stores that is still unknown afterwards.
          type: boolean
    RecoverResponse:
      description: Lists what a recovery did, or would do.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        items:
          description: Differences between the store and the database.
          type: array
          items:
            $ref: "#/components/schemas/RecoveredItem"
        ended:
          description: The suspensions that the recovery ends.
          type: array
          items:
            $ref: "#/components/schemas/Suspension"
        remaining:
          description: The suspensions that stay.
          type: array
          items:
            $ref: "#/components/schemas/Suspension"
      required:
        - requestID
        - ret
        - items
    RecoveredItem:
      description: A difference between the object store and the database.
      type: object
      properties:
        action:
          description: "`adopt`, `delete`, `keep` or `discard`."
          type: string
        kind:
          description: Such as `volume`; empty if the copy is unreadable.
          type: string
        id:
          description: The object's ID.
          type: string
        name:
          description: Its name, if it has one.
          type: string
        tenant:
          description: The tenant that owns it.
          type: string
        as_of:
          description: When the state was saved.
          type: string
        note:
          description: Explains the action.
          type: string
      required:
        - action
        - id
    RedeliverRequest:
      description: Sends an event to a webhook again.
      type: object
      properties:
        sequence:
          description: Of a retained event that matches the webhook.
          type: integer
          format: int64
      required:
        - sequence
    RedoAnswer:
      description: Contains the job of a redo, or the plan of a dry run.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        job:
          description: The job; poll it until it is READY or FAILED.
          $ref: "#/components/schemas/Job"
        plan:
          description: What would be done; only in a dry run.
          $ref: "#/components/schemas/RedoPlan"
      required:
        - requestID
        - ret
    RedoPlan:
      description: Describes what a redo would do.
      type: object
      properties:
        template_id:
          description: The template's ID.
          type: string
        template_status:
          description: The template's current status.
          type: string
        redo_mode:
          description: ALL, NODES, FAILED_ONLY or FAILED_NODES.
          type: string
        rebuild:
          description: The artifact must be built again.
          type: boolean
        why:
          description: Explains `rebuild`.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        artifact_bytes:
          description: The artifact's size.
          type: integer
          format: int64
        bytes_to_move:
          description: To hosts that lack the artifact; unknown before a rebuild.
          type: integer
          format: int64
        targets:
          description: The hosts that would get the template.
          type: array
          items:
            $ref: "#/components/schemas/RedoTarget"
        sandboxes:
          description: Running sandboxes of the template, which are not affected.
          type: integer
        shared_templates:
          description: Other templates with the same artifact.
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
      description: Distributes a template to hosts again. If the artifact's data is lost, the redo rebuilds it first.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        template_id:
          description: The template's ID or alias.
          type: string
        distribution_scope:
          description: Limits the redo to these hosts.
          type: array
          items:
            type: string
        failed_only:
          description: Limits the redo to hosts on which the template failed.
          type: boolean
        registry_username:
          description: The login for a private image.
          type: string
        registry_password:
          description: The password or token of that login; never stored or logged.
          type: string
        wait:
          description: "Ignored: poll the job instead."
          type: boolean
        dry_run:
          description: Report what would be done, and change nothing.
          type: boolean
    RedoTarget:
      description: A host that a redo would distribute to.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        node_ip:
          description: The host's IP address.
          type: string
        replica:
          description: Phase of the host's replica; empty if it has none.
          type: string
        holds:
          description: The host already has the artifact.
          type: boolean
      required:
        - node_id
        - node_ip
        - holds
    RefreshRequest:
      description: Keeps a sandbox from expiring for at least `duration`.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandboxID:
          description: Legacy name of `sandbox_id`.
          type: string
        duration:
          description: Seconds, at most 3600; 0 means the sandbox's timeout.
          type: integer
          format: int64
    Replica:
      description: The copy of a template on one host.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        node_ip:
          description: The host's IP address.
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        status:
          description: READY, or FAILED in every other phase.
          type: string
        phase:
          description: Such as PENDING, DISTRIBUTING, SNAPSHOTTING, READY or FAILED.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        last_job_id:
          description: The job that last worked on it.
          type: string
        last_error_phase:
          description: DISTRIBUTING or SNAPSHOTTING, after a failure.
          type: string
        cleanup_required:
          description: It is not ready, so the host may have leftovers.
          type: boolean
        error_message:
          description: Why it last failed.
          type: string
      required:
        - node_id
        - status
        - phase
    Requirement:
      description: A condition on a host label.
      type: object
      properties:
        key:
          description: The label, such as topology.kubernetes.io/zone.
          type: string
        operator:
          description: In, NotIn, Exists, DoesNotExist, Gt or Lt.
          type: string
        values:
          description: The operands; none for Exists and DoesNotExist.
          type: array
          items:
            type: string
      required:
        - key
        - operator
    Resources:
      description: An amount of a host's capacity.
      type: object
      properties:
        milli_cpu:
          description: Thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in bytes.
          type: integer
          format: int64
        disk_bytes:
          description: Disk space in bytes.
          type: integer
          format: int64
        slots:
          description: Number of sandboxes.
          type: integer
          format: int64
        gpus:
          description: Number of whole cards.
          type: integer
          format: int64
      required:
        - milli_cpu
        - mem_bytes
        - disk_bytes
        - slots
    Restore:
      description: Describes the saved state that a host can restore.
      type: object
      properties:
        arch:
          description: The CPU architecture, such as amd64.
          type: string
        runtimes:
          description: Versions of all drivers' runtimes whose memory it can restore.
          type: array
          items:
            type: string
        cpu_features:
          description: Names of CPU features.
          type: array
          items:
            type: string
        guests:
          description: True; a master of 0.6.0 needs it.
          type: boolean
        areas:
          description: True; a master of 0.6.0 needs it.
          type: boolean
        takes_runtimes:
          description: It accepts other versions of runsc from a master.
          type: boolean
        retired_runtimes:
          description: The versions that it does not accept.
          type: array
          items:
            type: string
        saves:
          description: Has, by driver, what memory that this host saves requires of others.
          type: object
          additionalProperties:
            $ref: "#/components/schemas/Needs"
        runsc:
          description: The installed version of runsc, on which new sandboxes start.
          type: string
        gpu:
          description: The model of the host's cards with the version of their driver, if it has any.
          type: string
      required:
        - arch
    ResumeRequest:
      description: Resumes a paused sandbox.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandboxID:
          description: Legacy name of `sandbox_id`.
          type: string
        timeout:
          description: New idle timeout in seconds; -1 means none.
          type: integer
          format: int64
        reason:
          description: "\"traffic\" resumes the sandbox only if it has `Sandbox.auto_resume`."
          type: string
        files_only:
          description: Starts the sandbox from its saved files and discards its saved memory.
          type: boolean
        allow_outdated:
          description: Lets a sandbox whose host was lost, or has damaged state, resume from a copy that is older than its latest writes. Its volumes return to the same time.
          type: boolean
    Ret:
      description: The numeric outcome of a call. It agrees with the HTTP status.
      type: object
      properties:
        ret_code:
          description: 200 on success.
          type: integer
        ret_msg:
          description: "\"success\", or the error's message."
          type: string
      required:
        - ret_code
        - ret_msg
    RoleProcess:
      description: A running server of the installation.
      type: object
      properties:
        role:
          description: Such as "master" or "cubelet".
          type: string
        name:
          description: A host's ID, or the name of a control role's machine.
          type: string
        version:
          description: The release that it runs.
          type: string
        outdated:
          description: Set if it runs an earlier release than a control role, and so prevents finalizing.
          type: boolean
      required:
        - role
        - version
    RollbackRequest:
      description: Restores a sandbox to one of its own snapshots.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        snapshot_id:
          description: The ID or name of a snapshot of this sandbox, or of the one that it was created from.
          type: string
      required:
        - sandbox_id
        - snapshot_id
    RotateTokensRequest:
      description: Replaces a sandbox's tokens.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
      required:
        - sandbox_id
    Route:
      description: Holds a sandbox's location and access rules.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        status:
          description: RUNNING, PAUSED, TERMINATED...
          type: string
        reason:
          description: Why it ended.
          type: string
        generation:
          description: Increases with each pause, resume and rollback.
          type: integer
          format: int64
        host_id:
          description: The host's ID.
          type: string
        host_ip:
          description: The host's IP address.
          type: string
        host_port:
          description: The host's gRPC port, which tunnels to its sandboxes.
          type: integer
        sandbox_ip:
          description: Reachable only from its host.
          type: string
        ports:
          description: Reachable ports besides the guest's; empty means all.
          type: array
          items:
            type: integer
        auto_resume:
          description: A request through the proxy resumes it from a pause.
          type: boolean
        idle_pause:
          description: Set if the host must see each request, because it pauses the sandbox when there is none.
          type: boolean
        traffic_token_sha256:
          description: The hex digest of the token that requests must present, if any. The guest's port has a separate token.
          type: string
        access_token_sha256:
          description: The hex digest of the guest's token, if it has one.
          type: string
        guest_needs_key:
          description: Set for a guest that has no token although its create did not opt out of one. The proxy then requires the API key for the guest's port.
          type: boolean
        mask_request_host:
          description: Replaces the Host header of proxied requests. ${PORT} expands to the port.
          type: string
        host_key_sha256:
          description: The hex digest of the key with which the host joined, if it did.
          type: string
        e2b:
          description: The sandbox behaves as E2B's clients expect.
          type: boolean
        https_ports:
          description: Ports that speak TLS.
          type: array
          items:
            type: integer
      required:
        - sandbox_id
        - status
        - generation
    RouteAnswer:
      description: The response to a route lookup or a wake.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        route:
          description: Where the sandbox is, and who may reach it.
          $ref: "#/components/schemas/Route"
      required:
        - requestID
        - ret
    RouteEvents:
      description: Lists the sandboxes whose routes may have changed.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        feed:
          description: Opaque; with `next`, the position for the next request.
          type: string
        next:
          description: The value of after for the next request.
          type: integer
          format: int64
        reset:
          description: Means that events were missed, so any route may have changed.
          type: boolean
        sandbox_ids:
          description: The sandboxes whose routes may have changed.
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
        - feed
        - next
        - sandbox_ids
    Runtime:
      description: A version of Paddock's runsc. Saved memory loads only in the version that wrote it.
      type: object
      properties:
        version:
          description: As runsc reports it.
          type: string
        retired:
          description: Whether it was retired for the whole installation.
          type: boolean
        installed_on:
          description: The hosts that start new sandboxes with it.
          type: array
          items:
            type: string
        needed_by:
          description: Up to 1,000 of the sandboxes and snapshots that need it.
          type: array
          items:
            $ref: "#/components/schemas/RuntimeUse"
        omitted:
          description: How many more need it.
          type: integer
      required:
        - version
        - retired
        - needed_by
    RuntimeListResponse:
      description: Lists the runtimes of the installation.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        runtimes:
          description: Sorted by version.
          type: array
          items:
            $ref: "#/components/schemas/Runtime"
        unchecked_hosts:
          description: The list lacks what only these hosts have.
          type: array
          items:
            $ref: "#/components/schemas/UncheckedHost"
      required:
        - requestID
        - ret
        - runtimes
    RuntimeRetireRequest:
      description: Retires a runtime for the whole installation.
      type: object
      properties:
        force:
          description: Retires it although sandboxes or snapshots need it, or a host did not answer.
          type: boolean
    RuntimeRetireResponse:
      description: Describes a retired runtime.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        runtime:
          description: With what needed it.
          $ref: "#/components/schemas/Runtime"
        unchecked_hosts:
          description: Have not confirmed the retirement. A cubelet applies it with its next heartbeat.
          type: array
          items:
            $ref: "#/components/schemas/UncheckedHost"
      required:
        - requestID
        - ret
        - runtime
    RuntimeUse:
      description: A sandbox or snapshot that needs a runtime.
      type: object
      properties:
        id:
          description: Of the sandbox or snapshot.
          type: string
        kind:
          description: How it needs the runtime.
          type: string
          enum:
            - running
            - paused
            - snapshot
        node_id:
          description: A host that has it; absent if it was found only in the object store.
          type: string
      required:
        - id
        - kind
    SSOFinishRequest:
      description: Exchanges a login for an API key. It has either a device code, or a code with its state and redirect URI.
      type: object
      properties:
        verifier:
          description: From the start of the login.
          type: string
        device_code:
          description: From the start of the login.
          type: string
        code:
          description: From the provider's redirect.
          type: string
        state:
          description: From the provider's redirect.
          type: string
        redirect_uri:
          description: As at the start of the login.
          type: string
        tenant:
          description: One of the person's tenants; by default, that of the first matching rule.
          type: string
      required:
        - verifier
    SSOFinishResponse:
      description: Contains the key of a login.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        key:
          description: With its secret; absent until the person approves a device grant.
          $ref: "#/components/schemas/Key"
        slow_down:
          description: Add five seconds to the interval.
          type: boolean
      required:
        - requestID
        - ret
    SSOResponse:
      description: Says whether the master offers single sign-on.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        enabled:
          description: An identity provider is configured; it may be down.
          type: boolean
        cli_redirect_uri:
          description: The loopback redirect URI that the operator has registered for the CLI, if any.
          type: string
      required:
        - requestID
        - ret
        - enabled
    SSOStartRequest:
      description: Starts a login at the identity provider.
      type: object
      properties:
        redirect_uri:
          description: Where the provider sends the browser with a code. It must be registered there. Without it, the login uses the device grant.
          type: string
    SSOStartResponse:
      description: A login in progress. The master stores none of it.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        url:
          description: The provider's page, which the person opens.
          type: string
        verifier:
          description: The secret that finishes this login.
          type: string
        device_code:
          description: The secret that identifies a device grant.
          type: string
        user_code:
          description: What the person enters or confirms on that page.
          type: string
        interval_seconds:
          description: The least time between attempts to finish a device grant.
          type: integer
          format: int64
        expires_in_seconds:
          description: The lifetime of the device code.
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - url
        - verifier
    Sandbox:
      description: An isolated environment that runs on one host.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        name:
          description: Its name, if it was created with one; another sandbox may have it once this one terminates.
          type: string
        tenant:
          description: Name of its owner.
          type: string
        status:
          description: ALLOCATING, STARTING, RUNNING, PAUSING, PAUSED, RESUMING, ROLLING_BACK, TERMINATING or TERMINATED.
          type: string
        host_id:
          description: The host's ID.
          type: string
        template_id:
          description: The template's ID.
          type: string
        sandbox_ip:
          description: The sandbox's IP address, reachable only from its host.
          type: string
        milli_cpu:
          description: CPU in thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in bytes.
          type: integer
          format: int64
        disk_bytes:
          description: Size of the writable layer.
          type: integer
          format: int64
        gpus:
          description: Number of cards that it has while it runs.
          type: integer
          format: int64
        labels:
          description: Its labels, by which lists can filter.
          type: object
          additionalProperties:
            type: string
        reason:
          description: Why it ended, or why its last pause or resume failed.
          type: string
        created_at:
          description: When it was created.
          type: string
        end_at:
          description: When the idle timeout expires, or the retention after it, unless there is activity.
          type: string
        generation:
          description: Increases with each pause, resume and rollback.
          type: integer
          format: int64
        timeout:
          description: Idle timeout in seconds; -1 means none.
          type: integer
          format: int64
        on_timeout:
          description: "What the timeout does: `kill` or `pause`."
          type: string
        auto_resume:
          description: A request through the proxy resumes it from any pause, and a command or a file transfer from a pause on timeout.
          type: boolean
        driver:
          description: "The runtime: runsc, oci or microvm."
          type: string
        snapshot_id:
          description: The snapshot it was created from.
          type: string
        memory:
          description: Its saved state includes memory.
          type: boolean
        kept_bytes:
          description: Size of its saved state while it is paused.
          type: integer
          format: int64
        cube_network_config:
          description: Its network policy.
          $ref: "#/components/schemas/NetworkConfig"
        exposed_ports:
          description: The ports that the proxy may reach; only the guest's, 49983, if it exposes none, and empty if it exposes all.
          type: array
          items:
            type: integer
        unreachable:
          description: "Set while its host sends no heartbeats. `status` is then the last known state: the sandbox may still run, and continues if the host returns."
          type: boolean
        phase:
          description: "Refines `status` with why the sandbox has it: starting, running, rolling_back, idling, idle, idle_moving, waking, moving, pausing, paused, timed_out, crashed, damaged, stored, resuming, terminating or terminated. Later releases may add values."
          type: string
        moving:
          description: Set while a drain has paused the sandbox to resume it on another host.
          type: boolean
        evicted:
          description: Set while a paused sandbox is only in the object store, because its host needed the disk space.
          type: boolean
        idle_pause_ms:
          description: The value from its create, or 0 if it has no idle pause.
          type: integer
          format: int64
        throwaway:
          description: Set if its files need not last, so that a crash ends it.
          type: boolean
        idle:
          description: Set from the start of an idle pause until the sandbox runs again. Any use wakes it, and its timeout keeps running.
          type: boolean
        named_volumes:
          description: The volumes that it was created with.
          type: array
          items:
            $ref: "#/components/schemas/NamedVolumeMount"
        envd_access_token:
          description: Authenticates to the guest API; returned by a create, and otherwise only on request.
          type: string
        traffic_access_token:
          description: Authenticates to the proxy; returned like `envd_access_token`.
          type: string
        shm_bytes:
          description: Size of /dev/shm; set only when one sandbox is inspected.
          type: integer
          format: int64
        start_exit:
          description: How the start command exited, if it has; set only when one sandbox is inspected.
          $ref: "#/components/schemas/StartExit"
        e2b:
          description: The E2B options of its create; set only when one sandbox is inspected.
          $ref: "#/components/schemas/E2BOptions"
        annotations:
          description: Those of its create; set only when one sandbox is inspected with its tokens.
          type: object
          additionalProperties:
            type: string
        durable:
          description: Describes its copy in the object store. It is absent if there is none.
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
      description: Contains one sandbox.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandbox_ip:
          description: The sandbox's IP address, reachable only from its host.
          type: string
        host_id:
          description: The host's ID.
          type: string
        host_ip:
          description: The host's IP address.
          type: string
        ext_info:
          description: Holds the duration of each step of a create in milliseconds, and the total under "cube-e2e".
          type: object
          additionalProperties:
            type: string
        sandbox:
          description: The sandbox's current state.
          $ref: "#/components/schemas/Sandbox"
        reused:
          description: Set if a create with reuse returned a sandbox that it did not create.
          type: boolean
      required:
        - requestID
        - ret
    SandboxBatchAnswer:
      description: Contains the results of a batch, in request order.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        mode:
          description: "`all` or `best_effort`."
          type: string
        created:
          description: Number of sandboxes that were created.
          type: integer
        failed:
          description: Number that were not.
          type: integer
        data:
          description: One result for each sandbox.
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
      description: Creates `count` sandboxes from its own fields, or one for each of `requests`. Its `requestID` identifies the whole batch.
      type: object
      properties:
        requestID:
          description: An idempotency key. Repeating it returns the same sandbox until that sandbox terminates. If it is empty, a client that retries generates one.
          type: string
        template_id:
          description: The template's ID, alias or NAME:TAG.
          type: string
        namespace:
          description: Key for fair queuing, unless the X-Caller header is set.
          type: string
        instance_type:
          description: Host type; by default, the template's.
          type: string
        timeout:
          description: Idle timeout in seconds; -1 means none, and absent a snapshot's or else none.
          type: integer
          format: int64
        on_timeout:
          description: "`kill`, the default, or `pause`."
          type: string
        auto_resume:
          description: Resume the paused sandbox when traffic arrives.
          type: boolean
        snapshot_id:
          description: The ID or name of a snapshot to create from, instead of a template.
          type: string
        driver:
          description: Runtime; by default, the template's or else the host's.
          type: string
        name:
          description: "Unique among the tenant's sandboxes until the sandbox's termination begins: a create with a name that is taken fails with \"already_exists\". It has 1 to 63 lowercase letters, digits and inner hyphens, and must not look like an ID or the end of one. Batches cannot have it."
          type: string
        reuse:
          description: Returns the sandbox that has `name`, if there is one, instead of failing. The call waits until that sandbox has started, and resumes it if it is paused. It keeps its own settings, so the call fails with "state_conflict" if it states another network policy, other privileges or other mounts.
          type: boolean
        idle_pause_ms:
          description: Pauses the sandbox after that many milliseconds without use, at least 100. Its next use wakes it. -1 turns off the idle pause of a snapshot's sandbox.
          type: integer
          format: int64
        paused_retention:
          description: Deletes the sandbox once its timeout has kept it paused for that many seconds. It needs `pause`. By default such a sandbox is kept, and so is one whose `on_timeout` is set again later.
          type: integer
          format: int64
        throwaway:
          description: "Says that the sandbox's files need not last: a sync does nothing, and a crash ends the sandbox. Copies inherit neither that nor its `timeout`."
          type: boolean
        no_inherit:
          description: "Lists settings that are not taken from the snapshot, since a false or empty field counts as unset: auto_resume, distribution_scope, allowOut, denyOut, no_new_privs, readonly_rootfs, capabilities or volume_mounts."
          type: array
          items:
            type: string
        wait:
          description: How many seconds the create may wait for capacity or quota, up to a day. It then fails with "wait_expired".
          type: integer
          format: int64
        image:
          description: An image in a registry to start from, instead of a template. Its first use builds it, which counts toward `wait`.
          type: string
        registry_username:
          description: The login for a private image.
          type: string
        registry_password:
          description: The password or token of that login; never stored or logged.
          type: string
        writable_layer_size:
          description: The sandbox's disk space, such as "10Gi"; a bare number means Gi. It overrides the template's. A sandbox that starts from a snapshot has the snapshot's.
          type: string
        secure:
          description: Makes the guest API require the sandbox's access token. Absent means true, unless the master's auth.open_guests is on.
          type: boolean
        exposed_ports:
          description: Ports that the proxy may reach, in addition to the template's; by default it reaches none.
          type: array
          items:
            type: integer
        annotations:
          description: Up to 64 entries; some, such as `com.exposed_ports`, change the sandbox.
          type: object
          additionalProperties:
            type: string
        labels:
          description: Up to 64 labels, by which lists can filter; they replace those of the template that have the same name.
          type: object
          additionalProperties:
            type: string
        create_time_env_vars:
          description: Variables of every process.
          type: object
          additionalProperties:
            type: string
        containers:
          description: At most one entry, with the command, size and privileges.
          type: array
          items:
            $ref: "#/components/schemas/Container"
        distribution_scope:
          description: Eligible hosts or zones.
          type: array
          items:
            type: string
        affinity:
          description: Constraints on the host's labels.
          $ref: "#/components/schemas/Affinity"
        named_volumes:
          description: Held by the sandbox until its host confirms that it has terminated. A volume that another sandbox holds fails with "volume_in_use". Read-only mounts hold nothing, and are also allowed in batches.
          type: array
          items:
            $ref: "#/components/schemas/NamedVolumeMount"
        ins_id:
          description: Selects one host by its ID, for debugging. It requires `com.cube.debug`. The host must be healthy and have capacity, unless `com.paddock.force` is set too.
          type: string
        ins_ip:
          description: Like `ins_id`, but selects the host by its address.
          type: string
        cube_network_config:
          description: "Merged with the template's policy: `NetworkConfig.allowInternetAccess` replaces the template's value, and the lists are joined. Its denials beat whatever the template allows."
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          description: Legacy name of `cube_network_config`.
          $ref: "#/components/schemas/NetworkConfig"
        e2b:
          description: Makes the sandbox behave as E2B's clients expect.
          $ref: "#/components/schemas/E2BOptions"
        count:
          description: Number of equal sandboxes, up to 1000; excludes `requests`.
          type: integer
        requests:
          description: One request for each of up to 1000 sandboxes.
          type: array
          items:
            $ref: "#/components/schemas/SandboxCreateRequest"
        mode:
          description: "`all`, the default, creates all or none; `best_effort` as many as possible."
          type: string
    SandboxCreateRequest:
      description: Creates a sandbox from a template, a snapshot or an image.
      type: object
      properties:
        requestID:
          description: An idempotency key. Repeating it returns the same sandbox until that sandbox terminates. If it is empty, a client that retries generates one.
          type: string
        template_id:
          description: The template's ID, alias or NAME:TAG.
          type: string
        namespace:
          description: Key for fair queuing, unless the X-Caller header is set.
          type: string
        instance_type:
          description: Host type; by default, the template's.
          type: string
        timeout:
          description: Idle timeout in seconds; -1 means none, and absent a snapshot's or else none.
          type: integer
          format: int64
        on_timeout:
          description: "`kill`, the default, or `pause`."
          type: string
        auto_resume:
          description: Resume the paused sandbox when traffic arrives.
          type: boolean
        snapshot_id:
          description: The ID or name of a snapshot to create from, instead of a template.
          type: string
        driver:
          description: Runtime; by default, the template's or else the host's.
          type: string
        name:
          description: "Unique among the tenant's sandboxes until the sandbox's termination begins: a create with a name that is taken fails with \"already_exists\". It has 1 to 63 lowercase letters, digits and inner hyphens, and must not look like an ID or the end of one. Batches cannot have it."
          type: string
        reuse:
          description: Returns the sandbox that has `name`, if there is one, instead of failing. The call waits until that sandbox has started, and resumes it if it is paused. It keeps its own settings, so the call fails with "state_conflict" if it states another network policy, other privileges or other mounts.
          type: boolean
        idle_pause_ms:
          description: Pauses the sandbox after that many milliseconds without use, at least 100. Its next use wakes it. -1 turns off the idle pause of a snapshot's sandbox.
          type: integer
          format: int64
        paused_retention:
          description: Deletes the sandbox once its timeout has kept it paused for that many seconds. It needs `pause`. By default such a sandbox is kept, and so is one whose `on_timeout` is set again later.
          type: integer
          format: int64
        throwaway:
          description: "Says that the sandbox's files need not last: a sync does nothing, and a crash ends the sandbox. Copies inherit neither that nor its `timeout`."
          type: boolean
        no_inherit:
          description: "Lists settings that are not taken from the snapshot, since a false or empty field counts as unset: auto_resume, distribution_scope, allowOut, denyOut, no_new_privs, readonly_rootfs, capabilities or volume_mounts."
          type: array
          items:
            type: string
        wait:
          description: How many seconds the create may wait for capacity or quota, up to a day. It then fails with "wait_expired".
          type: integer
          format: int64
        image:
          description: An image in a registry to start from, instead of a template. Its first use builds it, which counts toward `wait`.
          type: string
        registry_username:
          description: The login for a private image.
          type: string
        registry_password:
          description: The password or token of that login; never stored or logged.
          type: string
        writable_layer_size:
          description: The sandbox's disk space, such as "10Gi"; a bare number means Gi. It overrides the template's. A sandbox that starts from a snapshot has the snapshot's.
          type: string
        secure:
          description: Makes the guest API require the sandbox's access token. Absent means true, unless the master's auth.open_guests is on.
          type: boolean
        exposed_ports:
          description: Ports that the proxy may reach, in addition to the template's; by default it reaches none.
          type: array
          items:
            type: integer
        annotations:
          description: Up to 64 entries; some, such as `com.exposed_ports`, change the sandbox.
          type: object
          additionalProperties:
            type: string
        labels:
          description: Up to 64 labels, by which lists can filter; they replace those of the template that have the same name.
          type: object
          additionalProperties:
            type: string
        create_time_env_vars:
          description: Variables of every process.
          type: object
          additionalProperties:
            type: string
        containers:
          description: At most one entry, with the command, size and privileges.
          type: array
          items:
            $ref: "#/components/schemas/Container"
        distribution_scope:
          description: Eligible hosts or zones.
          type: array
          items:
            type: string
        affinity:
          description: Constraints on the host's labels.
          $ref: "#/components/schemas/Affinity"
        named_volumes:
          description: Held by the sandbox until its host confirms that it has terminated. A volume that another sandbox holds fails with "volume_in_use". Read-only mounts hold nothing, and are also allowed in batches.
          type: array
          items:
            $ref: "#/components/schemas/NamedVolumeMount"
        ins_id:
          description: Selects one host by its ID, for debugging. It requires `com.cube.debug`. The host must be healthy and have capacity, unless `com.paddock.force` is set too.
          type: string
        ins_ip:
          description: Like `ins_id`, but selects the host by its address.
          type: string
        cube_network_config:
          description: "Merged with the template's policy: `NetworkConfig.allowInternetAccess` replaces the template's value, and the lists are joined. Its denials beat whatever the template allows."
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          description: Legacy name of `cube_network_config`.
          $ref: "#/components/schemas/NetworkConfig"
        e2b:
          description: Makes the sandbox behave as E2B's clients expect.
          $ref: "#/components/schemas/E2BOptions"
    SandboxDeleteRequest:
      description: Deletes a sandbox.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
      required:
        - sandbox_id
    SandboxListAnswer:
      description: Contains a page of sandboxes.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The sandboxes, newest first.
          type: array
          items:
            $ref: "#/components/schemas/Sandbox"
        partial:
          description: Lists unresponsive hosts, whose sandboxes appear in their last known state.
          type: array
          items:
            type: string
        next:
          description: Cursor of the next page; empty on the last.
          type: string
        total:
          description: Number of the sandboxes that match, on all pages; only if asked for.
          type: integer
          format: int64
      required:
        - requestID
        - ret
        - data
    SandboxResizeRequest:
      description: Raises the size of a running sandbox. An empty field keeps its value.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        cpu:
          description: Cores, such as "2" or "500m".
          type: string
        mem:
          description: Memory, such as "512Mi" or "4Gi".
          type: string
    SandboxRevokeRequest:
      description: Revokes the request ID of a create.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        create_request_id:
          description: The request ID of the create or batch, whose sandboxes are deleted.
          type: string
      required:
        - create_request_id
    SandboxUpdateRequest:
      description: Changes a sandbox. Each field that is set replaces the whole current value.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandboxID:
          description: Legacy name of `sandbox_id`.
          type: string
        action:
          description: "\"pause\" or \"resume\"; excludes the fields below."
          type: string
        cube_network_config:
          description: The new network policy, including its injection rules.
          $ref: "#/components/schemas/NetworkConfig"
        exposed_ports:
          description: The new ports; an empty list closes all but the guest's.
          type: array
          items:
            type: integer
        add_exposed_port:
          description: A port to expose besides the current ones; excludes `exposed_ports`.
          type: integer
        labels:
          description: The new labels.
          type: object
          additionalProperties:
            type: string
    ScheduleAnswer:
      description: The result of a scheduling dry run.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        fits:
          description: A host was found.
          type: boolean
        host_ip:
          description: The host's IP address.
          type: string
        decision:
          description: What the scheduler would decide.
          $ref: "#/components/schemas/Decision"
        parts:
          description: The best score by plugin.
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
        runner_up_parts:
          description: The second-best score by plugin.
          type: array
          items:
            $ref: "#/components/schemas/ScorePart"
        hosts:
          description: Feasible hosts, best first.
          type: array
          items:
            $ref: "#/components/schemas/ScoredHost"
        out:
          description: Hosts that a filter rejected.
          type: array
          items:
            $ref: "#/components/schemas/DroppedHost"
        breakers_open:
          description: Hosts excluded by an open circuit breaker.
          type: array
          items:
            type: string
        select_cost:
          description: Microseconds for the decision alone.
          type: integer
          format: int64
        all_cost:
          description: Microseconds for the whole call.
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
      description: The active scheduler configuration of one master.
      type: object
      properties:
        path:
          description: File on the master; empty if the defaults apply.
          type: string
        hash:
          description: Digest of the active version of the file.
          type: string
        since:
          description: When this version became active.
          type: string
        good:
          description: False if the file failed to load and an earlier version is active.
          type: boolean
        error:
          description: Why it failed to load.
          type: string
        error_at:
          description: When it failed to load.
          type: string
        warnings:
          description: Problems that did not prevent loading.
          type: array
          items:
            type: string
        rules:
          description: The complete configuration in the file's format.
          type: string
      required:
        - since
        - good
        - rules
    SchedulerConfigAnswer:
      description: Contains the scheduler configuration.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        config:
          description: This master's rules.
          $ref: "#/components/schemas/SchedulerConfig"
      required:
        - requestID
        - ret
        - config
    ScorePart:
      description: One plugin's score, 0 to 100, and its share of the total.
      type: object
      properties:
        plugin:
          description: The plugin's name.
          type: string
        score:
          description: 0 to 100; higher is better.
          type: number
        weight:
          description: Its share of the total score.
          type: number
      required:
        - plugin
        - score
        - weight
    ScoredHost:
      description: A feasible host.
      type: object
      properties:
        host_id:
          description: The host's ID.
          type: string
        score:
          description: 0 to 100; higher is better.
          type: number
      required:
        - host_id
        - score
    Secret:
      description: Describes a tenant's stored value for use in an InjectRule. No call returns the value.
      type: object
      properties:
        secret_id:
          description: The secret's ID.
          type: string
        name:
          description: Rules refer to it as ${secrets.NAME}.
          type: string
        version:
          description: Counts its values, from 1.
          type: integer
          format: int64
        domains:
          description: "Where it may be sent; none: anywhere."
          type: array
          items:
            type: string
        headers:
          description: "In which it may be sent; none: any."
          type: array
          items:
            type: string
        metadata:
          description: The caller's own entries.
          type: object
          additionalProperties:
            type: string
        created_at:
          description: When it was created.
          type: string
        updated_at:
          description: When it last changed.
          type: string
      required:
        - secret_id
        - name
        - version
        - created_at
        - updated_at
    SecretDeleteRequest:
      description: Deletes a secret.
      type: object
      properties:
        name:
          description: The secret's name or ID.
          type: string
      required:
        - name
    SecretListResponse:
      description: Contains a page of secrets, ordered by name.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The secrets, without their values.
          type: array
          items:
            $ref: "#/components/schemas/Secret"
        next:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    SecretResponse:
      description: Contains one secret.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        secret:
          description: The secret, without its value.
          $ref: "#/components/schemas/Secret"
      required:
        - requestID
        - ret
    SecretSetRequest:
      description: Creates a secret or replaces its value.
      type: object
      properties:
        name:
          description: Has 1 to 128 letters, digits, underscores and hyphens; case does not matter. The ID of an existing secret works too.
          type: string
        value:
          description: Up to 64 KiB, without line breaks.
          type: string
        domains:
          description: Binds the value to domains such as example.com or *.example.com. It is required if the current value is bound.
          type: array
          items:
            type: string
        headers:
          description: Those in which a value with `domains` may be sent, because servers echo some. The default is Authorization and X-Api-Key.
          type: array
          items:
            type: string
        metadata:
          description: The caller's own entries; absent keeps the current ones.
          type: object
          additionalProperties:
            type: string
        exists:
          description: Exists, if set, requires that the secret exists already, or that it does not.
          type: boolean
      required:
        - name
        - value
    SecurityContext:
      description: Sets the user and privileges of a sandbox's processes. The server rejects settings that it cannot enforce.
      type: object
      properties:
        capabilities:
          description: Changes to the default set of Linux capabilities.
          $ref: "#/components/schemas/Capabilities"
        privileged:
          description: "Rejected: a sandbox already has its own kernel."
          type: boolean
        run_as_user:
          description: The uid of the default user.
          $ref: "#/components/schemas/IntValue"
        run_as_group:
          description: The gid of the default user.
          $ref: "#/components/schemas/IntValue"
        run_as_username:
          description: The default user by name, instead of `run_as_user`.
          type: string
        no_new_privs:
          description: Setuid programs gain no privileges.
          type: boolean
        readonly_rootfs:
          description: Only /tmp, /run and volumes are writable.
          type: boolean
    Seen:
      description: Records that a sandbox was used `at_us_ago` microseconds before the request was sent.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        at_us_ago:
          description: Microseconds since its last use.
          type: integer
          format: int64
      required:
        - sandbox_id
        - at_us_ago
    ShareRequest:
      description: Shares a template with all tenants, or stops sharing it.
      type: object
      properties:
        shared:
          description: Whether every tenant may use the template.
          type: boolean
      required:
        - shared
    Sleepers:
      description: Describes the disk space of a host's paused sandboxes. Without `saved`, only `vacant` is set. The package room interprets it.
      type: object
      properties:
        wake_room:
          description: Bytes of the free space that only a resume may take.
          type: integer
          format: int64
        bytes:
          description: What their eviction would free, with their volumes and cached templates.
          type: integer
          format: int64
        excess:
          description: The part of bytes that the host needs back.
          type: integer
          format: int64
        margin:
          description: Bytes beyond the allocatable disk that resumes may take, but creates may not.
          type: integer
          format: int64
        vacant:
          description: Bytes that a resume could take if the host had no sandboxes.
          type: integer
          format: int64
        stay:
          description: The reason why they cannot be evicted now, or empty. The master sets it when it receives a heartbeat.
          type: string
    Snapshot:
      description: The saved state of a sandbox, stored on that sandbox's host.
      type: object
      properties:
        snapshot_id:
          description: The snapshot's ID.
          type: string
        tenant:
          description: Name of its owner.
          type: string
        name:
          description: Its name, which stands for its ID unless another snapshot of the tenant has it too.
          type: string
        status:
          description: Such as CREATING, READY or FAILED.
          type: string
        sandbox_id:
          description: The sandbox that it was taken of.
          type: string
        template_id:
          description: The template's ID.
          type: string
        host_id:
          description: The host's ID.
          type: string
        driver:
          description: "The runtime: runsc, oci or microvm."
          type: string
        memory:
          description: The snapshot includes memory.
          type: boolean
        size_bytes:
          description: Its size on the host; pages that snapshots share count for the oldest.
          type: integer
          format: int64
        error:
          description: Why it failed, or the unrepaired damage of a READY snapshot.
          type: string
        created_at:
          description: When it was created.
          type: string
        durable:
          description: Describes its copy in the object store. It is absent if there is none.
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
      description: Contains one snapshot.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        snapshot:
          description: The snapshot.
          $ref: "#/components/schemas/Snapshot"
      required:
        - requestID
        - ret
    SnapshotDeleteRequest:
      description: Deletes a snapshot.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        snapshot_id:
          description: The snapshot's ID or name.
          type: string
      required:
        - snapshot_id
    SnapshotListAnswer:
      description: Contains a page of snapshots, in order of creation.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The snapshots.
          type: array
          items:
            $ref: "#/components/schemas/Snapshot"
        next:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    SnapshotPersistRequest:
      description: Makes a snapshot durable.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        snapshot_id:
          description: The snapshot's ID or name.
          type: string
      required:
        - snapshot_id
    SnapshotRequest:
      description: Takes a snapshot of a sandbox.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        name:
          description: A name that later calls can pass in place of the ID; it need not be unique.
          type: string
        memory:
          description: Include memory as well as files; absent means true if the runtime supports it.
          type: boolean
        durable:
          description: Wait until the snapshot is in the object store.
          type: boolean
      required:
        - sandbox_id
    Spread:
      description: Spreads the sandboxes that have `labels` across the values of the host label `key`, such as the zone. Their numbers differ by at most `max_skew`.
      type: object
      properties:
        key:
          description: The host label over whose values to spread.
          type: string
        max_skew:
          description: How many more sandboxes one value may have than the least used one; at least 1.
          type: integer
        hard:
          description: A requirement rather than a preference.
          type: boolean
        labels:
          description: Selects the sandboxes that count.
          type: object
          additionalProperties:
            type: string
      required:
        - key
        - max_skew
        - labels
    SpreadTerm:
      description: An effective Spread.
      type: object
      properties:
        key:
          description: The host label over whose values to spread.
          type: string
        max_skew:
          description: How many more sandboxes one value may have than the least used one; at least 1.
          type: integer
        hard:
          description: A requirement rather than a preference.
          type: boolean
        labels:
          description: Selects the sandboxes that count.
          type: object
          additionalProperties:
            type: string
      required:
        - key
        - max_skew
    StartExit:
      description: The result of a sandbox's start command.
      type: object
      properties:
        exit_code:
          description: The exit code; -1 if it is unknown.
          type: integer
        signal:
          description: Name of the signal that terminated the command, if any.
          type: string
        ended_at:
          description: When it exited.
          type: string
      required:
        - exit_code
    Stats:
      description: Summarizes the sandboxes that a key can see.
      type: object
      properties:
        sandboxes:
          description: Counts by status, except TERMINATED.
          type: object
          additionalProperties:
            type: integer
            format: int64
        used:
          description: Sums the sizes of those sandboxes. Paused ones use no CPU or memory.
          $ref: "#/components/schemas/Amounts"
        quota:
          description: Quota of the key's tenant; 0 means no limit.
          $ref: "#/components/schemas/Amounts"
        fleet:
          description: The hosts; only for operator keys.
          $ref: "#/components/schemas/FleetStats"
        creates:
          description: Totals of the whole series.
          $ref: "#/components/schemas/CreateStats"
        step_seconds:
          description: Length of each step of `series`.
          type: integer
          format: int64
        series:
          description: Creates in each step, oldest first; the last is still in progress.
          type: array
          items:
            $ref: "#/components/schemas/CreateStep"
        failures:
          description: The newest ten failed creates.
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
      description: Contains statistics.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        stats:
          description: The statistics.
          $ref: "#/components/schemas/Stats"
      required:
        - requestID
        - ret
        - stats
    StreamMessage:
      description: A text message on the WebSocket of a command, a port or a log. An empty one is a keepalive. Data travels in binary messages, whose first byte is 0 for input, 1 for output and 2 for standard error.
      type: object
      properties:
        ready:
          description: The server's first message, unless that is an error or `waking`. A watcher gets another wherever output is skipped.
          $ref: "#/components/schemas/StreamReady"
        waking:
          description: Sent each second before a command's `ready`, while an idle sandbox wakes or waits for room.
          type: boolean
        awaits_gpu:
          description: Accompanies `waking` if the sandbox needs a card, for which it may wait for up to an hour.
          type: boolean
        start:
          description: Runs a command. With `ExecRequest.stdin` or `ExecRequest.detach`, it is rejected.
          $ref: "#/components/schemas/ExecRequest"
        input:
          description: Accompanies `start` if input will follow.
          type: boolean
        pid:
          description: The command has started.
          type: integer
        ack:
          description: How many bytes of the other side's data the sender has consumed since the command's start.
          type: integer
          format: int64
        eof:
          description: Ends the sender's data.
          type: boolean
        hang_up:
          description: Says that the client will not reattach.
          type: boolean
        exit:
          description: The command has ended.
          $ref: "#/components/schemas/ExecExit"
        error:
          description: The stream has failed.
          $ref: "#/components/schemas/Detail"
        reconnect:
          description: Accompanies an `error` that ended only this connection.
          type: boolean
    StreamReady:
      description: Says that a stream is open. Its fields are set for a command that can be reattached. A watcher gets only PID and `offset`.
      type: object
      properties:
        command_id:
          description: Identifies the command when reattaching.
          type: string
        ticket:
          description: To present with the next connection.
          type: string
        pid:
          description: 0 until the command has started.
          type: integer
        offset:
          description: Offset of the next output; above the requested one if some was dropped.
          type: integer
          format: int64
        input_offset:
          description: How much input has arrived.
          type: integer
          format: int64
    Suspension:
      description: A reason why Paddock deletes nothing. A recovery ends it.
      type: object
      properties:
        location:
          description: A store or a host.
          type: string
        problem:
          description: "\"rewound\" or \"foreign\"."
          type: string
        message:
          description: Explains the problem.
          type: string
      required:
        - location
        - problem
        - message
    TCAnswer:
      description: The template center's generic response. A failure sets the HTTP status and `error`.
      type: object
      properties:
        status:
          description: accepted, deleted, ok, not_ready.
          type: string
        job_id:
          description: The job's ID.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        checks:
          description: For each dependency of a health check, "ok" or the problem.
          type: object
          additionalProperties:
            type: string
    TCPSocketProbe:
      description: Succeeds when the port accepts a connection.
      type: object
      properties:
        port:
          description: The sandbox's port; the host connects from outside, so not to loopback.
          type: integer
      required:
        - port
    TagListAnswer:
      description: Contains the tags of a name.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The tags.
          type: array
          items:
            $ref: "#/components/schemas/TemplateTag"
      required:
        - requestID
        - ret
        - data
    TagRequest:
      description: Names the tags to assign or remove.
      type: object
      properties:
        name:
          description: The part before the colon, such as app or registry.example/team/app.
          type: string
        tags:
          description: Up to 100 tags.
          type: array
          items:
            type: string
        template_id:
          description: The ID, alias or tag of the template to assign the tags to. If that is still being built, they move to it when it is ready, unless a later request has taken them.
          type: string
      required:
        - name
        - tags
    Template:
      description: A root file system and settings from which sandboxes start.
      type: object
      properties:
        template_id:
          description: The template's ID.
          type: string
        alias:
          description: A name that stands for its ID.
          type: string
        display_name:
          description: Legacy name of `alias`.
          type: string
        tenant:
          description: Name of its owner; empty for the operator's tenant, and hidden from other tenants.
          type: string
        shared:
          description: Every tenant may use it.
          type: boolean
        driver:
          description: The runtime of its sandboxes; empty for each host's default.
          type: string
        distribution:
          description: "`on_demand`, or empty for an eager template."
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        version:
          description: Always "v2".
          type: string
        status:
          description: Such as READY, PARTIALLY_READY, FAILED or DELETING.
          type: string
        last_error:
          description: Why it last failed.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        created_at:
          description: When it was created.
          type: string
        image_info:
          description: Its source image, as reference@digest.
          type: string
        job_id:
          description: The job that produced it.
          type: string
        storage_backend:
          description: "The artifact's store: \"dir\" or \"s3\"."
          type: string
        pending_hosts:
          description: Set while the status is DELETING.
          type: array
          items:
            $ref: "#/components/schemas/PendingHost"
        replicas:
          description: Its copies on hosts.
          type: array
          items:
            $ref: "#/components/schemas/Replica"
        create_request:
          description: Its stored settings; only with include_request.
        size_bytes:
          description: The size of its artifact.
          type: integer
          format: int64
        tags:
          description: The NAME:TAG references that the caller's tenant has given to it.
          type: array
          items:
            type: string
        is_image:
          description: "Set if it stands for a container image, and has no start command or probe of its own: it was built for a pull or a create from an image, with `BuildSpec.as_image`, or with `CommitRequest.image`."
          type: boolean
        requested_alias:
          description: The alias that a running or failed build has asked for. A template gets its alias only when it is ready.
          type: string
        resources:
          description: The size of each of its sandboxes.
          $ref: "#/components/schemas/TemplateResources"
        image_config:
          description: Its image's accounts and health check; only with include_request.
          $ref: "#/components/schemas/TemplateImage"
    TemplateAnswer:
      description: Contains one template.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        template_id:
          description: The template's ID.
          type: string
        alias:
          description: A name that stands for its ID.
          type: string
        display_name:
          description: Legacy name of `alias`.
          type: string
        tenant:
          description: Name of its owner; empty for the operator's tenant, and hidden from other tenants.
          type: string
        shared:
          description: Every tenant may use it.
          type: boolean
        driver:
          description: The runtime of its sandboxes; empty for each host's default.
          type: string
        distribution:
          description: "`on_demand`, or empty for an eager template."
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        version:
          description: Always "v2".
          type: string
        status:
          description: Such as READY, PARTIALLY_READY, FAILED or DELETING.
          type: string
        last_error:
          description: Why it last failed.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        created_at:
          description: When it was created.
          type: string
        image_info:
          description: Its source image, as reference@digest.
          type: string
        job_id:
          description: The job that produced it.
          type: string
        storage_backend:
          description: "The artifact's store: \"dir\" or \"s3\"."
          type: string
        pending_hosts:
          description: Set while the status is DELETING.
          type: array
          items:
            $ref: "#/components/schemas/PendingHost"
        replicas:
          description: Its copies on hosts.
          type: array
          items:
            $ref: "#/components/schemas/Replica"
        create_request:
          description: Its stored settings; only with include_request.
        size_bytes:
          description: The size of its artifact.
          type: integer
          format: int64
        tags:
          description: The NAME:TAG references that the caller's tenant has given to it.
          type: array
          items:
            type: string
        is_image:
          description: "Set if it stands for a container image, and has no start command or probe of its own: it was built for a pull or a create from an image, with `BuildSpec.as_image`, or with `CommitRequest.image`."
          type: boolean
        requested_alias:
          description: The alias that a running or failed build has asked for. A template gets its alias only when it is ready.
          type: string
        resources:
          description: The size of each of its sandboxes.
          $ref: "#/components/schemas/TemplateResources"
        image_config:
          description: Its image's accounts and health check; only with include_request.
          $ref: "#/components/schemas/TemplateImage"
      required:
        - requestID
        - ret
    TemplateContainer:
      description: The artifact and the container settings of a template.
      type: object
      properties:
        name:
          description: A name for the container, which does not affect the sandbox.
          type: string
        image:
          description: The artifact to use.
          $ref: "#/components/schemas/ContainerImage"
        command:
          description: The start command; replaces the entrypoint and discards its arguments.
          type: array
          items:
            type: string
        args:
          description: Replaces the start command's arguments.
          type: array
          items:
            type: string
        working_dir:
          description: The directory in which commands run.
          type: string
        envs:
          description: Variables of every process.
          type: array
          items:
            $ref: "#/components/schemas/KeyValue"
        resources:
          description: The size of each sandbox.
          $ref: "#/components/schemas/Quantity"
        probe:
          description: Readiness probe of each sandbox.
          $ref: "#/components/schemas/Probe"
        dns_config:
          description: The resolver's settings.
          $ref: "#/components/schemas/DNSConfig"
        security_context:
          description: The user and privileges of processes.
          $ref: "#/components/schemas/SecurityContext"
        r_limit:
          description: Limits of each process.
          $ref: "#/components/schemas/RLimit"
        annotations:
          description: Stored and returned, not interpreted.
          type: object
          additionalProperties:
            type: string
        volume_mounts:
          description: Host directories to mount.
          type: array
          items:
            $ref: "#/components/schemas/VolumeMount"
        max_resources:
          description: Lets a create choose the CPU or memory up to this maximum, which also limits a resize. The value in `resources` is then only the default.
          $ref: "#/components/schemas/Limit"
      required:
        - image
    TemplateCreateRequest:
      description: Creates a template from an existing artifact. The server rejects unknown fields and settings that it would not apply.
      type: object
      properties:
        requestID:
          description: "An idempotency key: repeating it returns the first result."
          type: string
        alias:
          description: A name for the template, which moves from any other template when this one is ready.
          type: string
        display_name:
          description: Legacy name of `alias`.
          type: string
        instance_type:
          description: The host type, such as "cubebox".
          type: string
        driver:
          description: Sandbox runtime; by default, that of each host.
          type: string
        network_type:
          description: Only "tap", the default, is supported.
          type: string
        distribution_scope:
          description: Limits the template to these hosts, by ID or address.
          type: array
          items:
            type: string
        distribution:
          description: "`eager`, the default, `on_demand` or `auto`."
          type: string
        containers:
          description: Exactly one entry, with the artifact and its settings.
          type: array
          items:
            $ref: "#/components/schemas/TemplateContainer"
        volumes:
          description: At most the writable layer, `cube_rootfs_rw`.
          type: array
          items:
            $ref: "#/components/schemas/Volume"
        annotations:
          description: May include `com.exposed_ports` and `cube.master.rootfs.writable_layer_size`. Those of other tools are stored and returned.
          type: object
          additionalProperties:
            type: string
        labels:
          description: Applied to every sandbox.
          type: object
          additionalProperties:
            type: string
        cube_network_config:
          description: The network policy of the template's sandboxes; by default they can open no connection.
          $ref: "#/components/schemas/NetworkConfig"
        cubevs_context:
          description: Legacy name of `cube_network_config`.
          $ref: "#/components/schemas/NetworkConfig"
        timeout:
          description: "Rejected: set it when creating a sandbox."
          type: integer
          format: int64
        snapshot_dir:
          description: Not supported; the server rejects it.
          type: string
        ins_id:
          description: "Rejected: use `distribution_scope`."
          type: string
        ins_ip:
          description: "Rejected: use `distribution_scope`."
          type: string
        runtime_handler:
          description: Empty or "cube".
          type: string
        namespace:
          description: Empty or "default".
          type: string
      required:
        - containers
    TemplateDeleteAnswer:
      description: The result or the plan of a template deletion.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        template_id:
          description: The template's ID.
          type: string
        outcome:
          description: "`deleted`, `deleting` while hosts clean up, or `planned` in a dry run."
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        freed_bytes:
          description: The artifact's size, unless it is still needed.
          type: integer
          format: int64
        pending_hosts:
          description: Hosts that still have to clean up.
          type: array
          items:
            $ref: "#/components/schemas/PendingHost"
        hosts:
          description: "Dry run: hosts that have the artifact."
          type: array
          items:
            type: string
        users:
          description: Sandboxes that use the template.
          type: array
          items:
            type: string
        jobs:
          description: Active jobs of the template.
          type: array
          items:
            type: string
        blocked_by:
          description: "Dry run: the error code that a deletion would return."
          type: string
      required:
        - requestID
        - ret
    TemplateDeleteRequest:
      description: Deletes a template.
      type: object
      properties:
        RequestID:
          description: Returned in the response, to identify the request.
          type: string
        template_id:
          description: The template's ID or alias.
          type: string
        instance_type:
          description: Accepted for compatibility and ignored.
          type: string
        force:
          description: Cancels any active job of the template. It never deletes a template that sandboxes use.
          type: boolean
        dry_run:
          description: Report the plan without deleting.
          type: boolean
        sync:
          description: Wait longer for hosts to clean up.
          type: boolean
      required:
        - template_id
    TemplateImage:
      description: Describes the accounts of a template's image, and its settings as a dev container.
      type: object
      properties:
        user:
          description: As after USER; empty means root.
          type: string
        users:
          description: Up to 500 uids by name; only if a build made the image.
          type: object
          additionalProperties:
            type: integer
        devcontainer_metadata:
          description: The label devcontainer.metadata.
          type: string
        labels:
          description: The image's labels, unless a build without `BuildSpec.as_image` made it.
          type: object
          additionalProperties:
            type: string
        stop_signal:
          description: Its STOPSIGNAL, with the same exception.
          type: string
        health_check:
          description: The HEALTHCHECK of a converted image, which sandboxes do not run. That of a Dockerfile becomes the template's probe instead, except with `BuildSpec.as_image`.
          $ref: "#/components/schemas/HealthCheck"
    TemplateListAnswer:
      description: Contains a page of templates, newest first, followed by those whose build is in progress or has failed.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The templates.
          type: array
          items:
            $ref: "#/components/schemas/Template"
        next_cursor:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    TemplateResources:
      description: The resources of each sandbox of a template, with units and defaults resolved. A create can override those that the template does not set, or for which it has a maximum.
      type: object
      properties:
        milli_cpu:
          description: CPU in thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in bytes.
          type: integer
          format: int64
        disk_bytes:
          description: Size of the writable layer.
          type: integer
          format: int64
        shm_bytes:
          description: Size of /dev/shm.
          type: integer
          format: int64
        max_milli_cpu:
          description: The most CPU that a sandbox may request; 0 if no maximum is declared.
          type: integer
          format: int64
        max_mem_bytes:
          description: The most memory that a sandbox may request; 0 if no maximum is declared.
          type: integer
          format: int64
        gpu:
          description: The cards of a sandbox whose create names none.
          $ref: "#/components/schemas/GPUSpec"
      required:
        - milli_cpu
        - mem_bytes
        - disk_bytes
        - shm_bytes
    TemplateTag:
      description: Makes NAME:TAG refer to a template wherever an alias would. Tags belong to the caller's tenant, and one template may have many.
      type: object
      properties:
        name:
          description: The part before the colon.
          type: string
        tag:
          description: The part after the colon.
          type: string
        template_id:
          description: The template's ID.
          type: string
        created_at:
          description: When it was created.
          type: string
      required:
        - name
        - tag
        - template_id
        - created_at
    Tenant:
      description: Owns keys, templates, sandboxes, snapshots, volumes and Projects.
      type: object
      properties:
        id:
          description: The tenant's ID.
          type: string
        name:
          description: The slug of the Workspace API.
          type: string
        operator:
          description: The operator's tenant, whose settings are fixed.
          type: boolean
        grants:
          description: Its rights.
          $ref: "#/components/schemas/TenantGrants"
        quota:
          description: Its limits.
          $ref: "#/components/schemas/TenantQuota"
        created_at:
          description: When it was created.
          type: string
      required:
        - id
        - name
        - grants
        - quota
    TenantCreateRequest:
      description: Creates a tenant.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        name:
          description: Has 1 to 63 lowercase letters, digits and dashes, and starts with a letter or a digit.
          type: string
        grants:
          description: Its rights; absent grants only "sandboxes".
          $ref: "#/components/schemas/TenantGrants"
        quota:
          description: Its limits.
          $ref: "#/components/schemas/TenantQuota"
      required:
        - name
    TenantDeleteRequest:
      description: Deletes a tenant.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        name:
          description: The tenant's name.
          type: string
      required:
        - name
    TenantGrants:
      description: The rights that the operator gives a tenant. A host's own allow-lists still apply.
      type: object
      properties:
        sandboxes:
          description: Use sandboxes, templates, snapshots and volumes.
          type: boolean
        hosts:
          description: Choose hosts by name or label.
          type: boolean
        drivers:
          description: Choose a driver other than the default.
          type: boolean
        host_mounts:
          description: Mount host directories.
          type: boolean
        capabilities:
          description: Add capabilities.
          type: boolean
        run_templates:
          description: Start runs from any template of the operator's tenant.
          type: boolean
        private_networks:
          description: Allow private addresses in a network policy.
          type: boolean
        gpus:
          description: Give sandboxes GPUs, whose calls reach the host's driver.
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
      description: What counts against a TenantQuota.
      type: object
      properties:
        sandboxes:
          description: Number of sandboxes, including paused ones.
          type: integer
          format: int64
        cpu_millis:
          description: Thousandths of a core, of the sandboxes that are not paused.
          type: integer
          format: int64
        memory_bytes:
          description: Memory of the sandboxes that are not paused.
          type: integer
          format: int64
        disk_bytes:
          description: Size of all writable layers, snapshots and volumes.
          type: integer
          format: int64
        storage_bytes:
          description: Size of templates, durable state, uploads and Revisions.
          type: integer
          format: int64
        gpus:
          description: Cards of the sandboxes that are not paused.
          type: integer
          format: int64
      required:
        - sandboxes
        - cpu_millis
        - memory_bytes
        - disk_bytes
        - storage_bytes
    TenantListResponse:
      description: Contains a page of tenants.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The tenants.
          type: array
          items:
            $ref: "#/components/schemas/Tenant"
        next:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    TenantQuota:
      description: Limits what a tenant uses at one time. Zero means no limit.
      type: object
      properties:
        sandboxes:
          description: Number of sandboxes, including paused ones.
          type: integer
          format: int64
        cpu_millis:
          description: Thousandths of a core, of the sandboxes that are not paused.
          type: integer
          format: int64
        memory_bytes:
          description: Memory of the sandboxes that are not paused.
          type: integer
          format: int64
        disk_bytes:
          description: Size of all writable layers, snapshots and volumes.
          type: integer
          format: int64
        creates_per_second:
          description: Sandboxes created in any one second.
          type: integer
          format: int64
        storage_bytes:
          description: Size of templates, durable state, uploads and Revisions.
          type: integer
          format: int64
        gpus:
          description: Cards of the sandboxes that are not paused.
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
      description: Contains one tenant.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        tenant:
          description: The tenant.
          $ref: "#/components/schemas/Tenant"
      required:
        - requestID
        - ret
    TenantUpdateRequest:
      description: Changes the settings that it names and keeps the others.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        name:
          description: The tenant's name.
          type: string
        grants:
          description: Has the JSON names of fields of TenantGrants, such as "host_mounts".
          type: object
          additionalProperties:
            type: boolean
        quota:
          description: Has the JSON names of fields of TenantQuota, such as "cpu_millis".
          type: object
          additionalProperties:
            type: integer
            format: int64
      required:
        - name
    TenantUsage:
      description: What a tenant's sandboxes used in a range of time, and what they hold now. The seconds count running time, not time spent starting or paused, and sizes are those that the sandboxes were created with.
      type: object
      properties:
        tenant:
          description: The tenant's name.
          type: string
        sandbox_seconds:
          description: Running time of all its sandboxes.
          type: number
        cpu_seconds:
          description: Cores times seconds.
          type: number
        memory_gib_seconds:
          description: GiB of memory times seconds.
          type: number
        disk_gib_seconds:
          description: GiB of writable layers times seconds, without volumes.
          type: number
        current:
          description: What it holds now.
          $ref: "#/components/schemas/TenantHoldings"
        quota:
          description: Its limits.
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
      description: Contains a usage report, ordered by tenant.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        from:
          description: Start of the range, inclusive.
          type: string
        to:
          description: End of the range, exclusive; never later than the time of the report.
          type: string
        data:
          description: One entry for each tenant.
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
      description: The size of a terminal in characters. Each value is 1 to 10000.
      type: object
      properties:
        columns:
          description: Width in characters.
          type: integer
        rows:
          description: Height in lines.
          type: integer
      required:
        - columns
        - rows
    TimeoutRequest:
      description: Sets a sandbox's idle timeout.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        sandbox_id:
          description: The sandbox's ID.
          type: string
        sandboxID:
          description: Legacy name of `sandbox_id`.
          type: string
        timeout:
          description: Seconds; -1 means none; 0 pauses it now, and needs `pause`.
          type: integer
          format: int64
        on_timeout:
          description: "`kill` or `pause`; empty means unchanged."
          type: string
        auto_resume:
          description: Resume the paused sandbox when traffic arrives; absent means unchanged.
          type: boolean
      required:
        - timeout
    UncheckedHost:
      description: A host that did not answer a call about runtimes.
      type: object
      properties:
        node_id:
          description: The host's ID.
          type: string
        reason:
          description: Why it did not answer.
          type: string
      required:
        - node_id
        - reason
    Upload:
      description: Describes data that the server keeps for the builds of one tenant.
      type: object
      properties:
        ref:
          description: What requests call it.
          type: string
        sha256:
          description: SHA-256 of the data, in hex.
          type: string
        size_bytes:
          description: Size of the data.
          type: integer
          format: int64
        expires_at:
          description: When it is removed unless it is used again; a full quota can evict it earlier.
          type: string
      required:
        - ref
        - sha256
        - size_bytes
        - expires_at
    UploadLimits:
      description: Says what the server accepts from the caller's tenant.
      type: object
      properties:
        platform:
          description: What images must be built for, such as "linux/amd64".
          type: string
        max_bytes:
          description: Maximum size of one upload.
          type: integer
          format: int64
        quota_bytes:
          description: Maximum size of all uploads and cached build steps.
          type: integer
          format: int64
        used_bytes:
          description: Current use, including what would be evicted to make room.
          type: integer
          format: int64
      required:
        - platform
        - max_bytes
        - quota_bytes
        - used_bytes
    UploadLimitsResponse:
      description: Contains the limits of uploads.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        limits:
          description: The limits and current use.
          $ref: "#/components/schemas/UploadLimits"
      required:
        - requestID
        - ret
        - limits
    UploadResponse:
      description: The response of the upload routes.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        upload:
          description: The stored upload.
          $ref: "#/components/schemas/Upload"
      required:
        - requestID
        - ret
        - upload
    Usage:
      description: The current and cumulative resource usage of a sandbox.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
        at:
          description: Time of the measurement.
          type: string
        cpu_us:
          description: CPU time since the sandbox started, in microseconds.
          type: integer
          format: int64
        milli_cpu_limit:
          description: CPU limit in thousandths of a core.
          type: integer
          format: int64
        mem_bytes:
          description: Memory in use.
          type: integer
          format: int64
        mem_limit_bytes:
          description: Memory limit.
          type: integer
          format: int64
        disk_bytes:
          description: Space used in the writable layer.
          type: integer
          format: int64
        disk_limit_bytes:
          description: Size of the writable layer.
          type: integer
          format: int64
        rx_bytes:
          description: Received over the network.
          type: integer
          format: int64
        tx_bytes:
          description: Sent over the network.
          type: integer
          format: int64
        processes:
          description: Number of processes.
          type: integer
          format: int64
        oom_kills:
          description: Processes killed at the memory limit.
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
      description: Contains the resource usage of sandboxes.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: One entry for each sandbox.
          type: array
          items:
            $ref: "#/components/schemas/Usage"
        partial:
          description: Hosts that did not respond.
          type: array
          items:
            type: string
      required:
        - requestID
        - ret
        - data
    VerifyFinding:
      description: An object that a verification did not find intact.
      type: object
      properties:
        status:
          description: "`REPAIRED`, `AT_RISK` or `UNCHECKED`."
          type: string
        kind:
          description: Such as sandbox, snapshot, volume, image or run.
          type: string
        id:
          description: The object's ID.
          type: string
        name:
          description: Name of a volume, or of an image's templates.
          type: string
        tenant:
          description: The tenant that owns it.
          type: string
        message:
          description: What is wrong.
          type: string
        remedy:
          description: What to do about it.
          type: string
      required:
        - status
        - kind
        - message
    VerifyResponse:
      description: A page of a verification.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        section:
          description: What the page covers, such as images or copies.
          type: string
        checked:
          description: Objects checked in this section so far.
          type: integer
        total:
          description: An estimate for the section; 0 if there is none.
          type: integer
        findings:
          description: The objects of this page that were not intact.
          type: array
          items:
            $ref: "#/components/schemas/VerifyFinding"
        cursor:
          description: Cursor of the next page; empty on the last one.
          type: string
        cloud_objects:
          description: The database records objects that only the cloud role can check.
          type: boolean
      required:
        - requestID
        - ret
        - section
        - checked
        - findings
    Volume:
      description: Declares a volume in a TemplateCreateRequest.
      type: object
      properties:
        name:
          description: Must be `cube_rootfs_rw`.
          type: string
        volume_source:
          description: The key "empty_dir" holds an object whose "size_limit" is the size of the writable layer.
          type: object
          additionalProperties: {}
      required:
        - name
    VolumeCreateRequest:
      description: Creates a volume.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        name:
          description: Has 1 to 128 letters, digits, dots, underscores and hyphens, and starts with a letter or a digit.
          type: string
        size_bytes:
          description: 16 MiB to 512 GiB.
          type: integer
          format: int64
      required:
        - name
        - size_bytes
    VolumeDeleteRequest:
      description: Deletes a volume.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        name:
          description: The volume's name.
          type: string
      required:
        - name
    VolumeListResponse:
      description: Contains a page of volumes, ordered by tenant and name.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The volumes.
          type: array
          items:
            $ref: "#/components/schemas/NamedVolume"
        next:
          description: Cursor of the next page; empty on the last.
          type: string
      required:
        - requestID
        - ret
        - data
    VolumeMergeRequest:
      description: Adds the downloads of one task to a recording.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        from:
          description: The volume that a sandbox has recorded into; it does not change.
          type: string
        into:
          description: The recording.
          type: string
        task:
          description: The task whose downloads are added.
          type: string
        replace:
          description: Drops all earlier downloads of the task. Otherwise only the answers to the same requests are replaced.
          type: boolean
        wait:
          description: For how many seconds the merge is repeated while other merges have their turn, room is lacking or a host is away, up to a day. The default is an hour.
          type: integer
          format: int64
      required:
        - from
        - into
        - task
    VolumeMount:
      description: Mounts a host directory in a sandbox. The host's operator must allow the directory.
      type: object
      properties:
        name:
          description: An optional name for the mount.
          type: string
        container_path:
          description: Absolute path in the sandbox.
          type: string
        host_path:
          description: Absolute path on the host, without symbolic links.
          type: string
        readonly:
          description: The sandbox cannot write to it.
          type: boolean
    VolumeRequest:
      description: Names the volume to persist or restore.
      type: object
      properties:
        requestID:
          description: Returned in the response, to identify the request.
          type: string
        name:
          description: The volume's name.
          type: string
      required:
        - name
    VolumeResponse:
      description: Contains one volume.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        volume:
          description: The volume.
          $ref: "#/components/schemas/NamedVolume"
      required:
        - requestID
        - ret
    WaitingCreates:
      description: A group of equal creates that wait for capacity or quota in one master.
      type: object
      properties:
        tenant:
          description: The tenant that they belong to.
          type: string
        caller:
          description: The key under which creates take turns.
          type: string
        template_id:
          description: The template's ID.
          type: string
        count:
          description: Number of creates in the group.
          type: integer
        resources:
          description: Resources of each create; for a batch, of all its sandboxes.
          $ref: "#/components/schemas/Resources"
        since:
          description: When the first began to wait.
          type: string
        code:
          description: The fault that the first would get now.
          type: string
        reason:
          description: The message of that fault.
          type: string
        held_hosts:
          description: Hosts that are kept free of smaller creates for the first.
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
      description: Lists at most 1000 groups, oldest first.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The groups.
          type: array
          items:
            $ref: "#/components/schemas/WaitingCreates"
      required:
        - requestID
        - ret
        - data
    WakeRequest:
      description: Resumes a paused sandbox for incoming traffic, if it allows that.
      type: object
      properties:
        sandbox_id:
          description: The sandbox's ID.
          type: string
      required:
        - sandbox_id
    WarmTemplate:
      description: What a host needs to start sandboxes of a template before the first create.
      type: object
      properties:
        name:
          description: As in the request.
          type: string
        refused:
          description: Why it cannot be kept warm; if set, the fields below are empty.
          type: string
        template_id:
          description: The template's ID.
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        driver:
          description: "Absent: the host's default."
          type: string
        writable_bytes:
          description: Size of the writable layer.
          type: integer
          format: int64
        open_files:
          description: Each process's limit of open files.
          type: integer
          format: int64
        host_guest:
          description: The host's guest replaces the template's.
          type: boolean
        mem_bytes:
          description: The memory that a plain create gets.
          type: integer
          format: int64
        milli_cpu:
          description: The CPU that a plain create gets, in thousandths of a core.
          type: integer
          format: int64
      required:
        - name
    Webhook:
      description: A URL to which the master posts events.
      type: object
      properties:
        webhook_id:
          description: A UUID.
          type: string
        tenant_id:
          description: ID of its owner.
          type: string
        name:
          description: A description for people.
          type: string
        url:
          description: The receiver; a read-only key sees only its scheme and host.
          type: string
        types:
          description: "types or kinds of the events that it gets; none: all."
          type: array
          items:
            type: string
        all_tenants:
          description: Whether it gets the events of hosts and of every tenant.
          type: boolean
        enabled:
          description: Whether events are sent.
          type: boolean
        failing:
          description: Whether its latest attempts all failed.
          type: boolean
        dropped:
          description: Events that expired or ran out of attempts before they were delivered.
          type: integer
          format: int64
        created_at:
          description: In RFC 3339.
          type: string
        secret:
          description: A generated signing secret; only the create returns it.
          type: string
        tenant:
          description: Name of its owner.
          type: string
        created_by:
          description: Who added it, or last set its URL; absent if release 0.4.0 added it.
          $ref: "#/components/schemas/WebhookMaker"
        suspended:
          description: Nothing is sent, because that user is disabled.
          type: boolean
      required:
        - webhook_id
        - tenant_id
        - url
        - all_tenants
        - enabled
        - failing
        - dropped
        - created_at
    WebhookDeliveriesResponse:
      description: Contains a page of a delivery log.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The attempts.
          type: array
          items:
            $ref: "#/components/schemas/WebhookDelivery"
        next_cursor:
          description: Empty on the last page.
          type: string
      required:
        - requestID
        - ret
        - data
    WebhookDelivery:
      description: One attempt to send an event to a webhook.
      type: object
      properties:
        delivery_id:
          description: A UUID.
          type: string
        event:
          description: What was sent.
          $ref: "#/components/schemas/Event"
        url:
          description: Where it was sent.
          type: string
        at:
          description: When the attempt began, in RFC 3339.
          type: string
        duration_ms:
          description: How long it took, in milliseconds.
          type: integer
          format: int64
        status:
          description: HTTP status of the response, if there was one.
          type: integer
        error_class:
          description: Empty for a success, or else http_error, dns_error, timeout, transport_error, request_error or signature_error.
          type: string
        error:
          description: Why it failed.
          type: string
        retry_at:
          description: Earliest time of the event's next attempt, if one is planned.
          type: string
      required:
        - delivery_id
        - event
        - url
        - at
        - duration_ms
    WebhookHour:
      description: Sums up the delivery attempts of one hour.
      type: object
      properties:
        start:
          description: Of the hour, in RFC 3339.
          type: string
        total:
          description: Number of attempts.
          type: integer
          format: int64
        failed:
          description: Number of failed attempts.
          type: integer
          format: int64
        min_ms:
          description: Shortest duration, in milliseconds.
          type: integer
          format: int64
        max_ms:
          description: Longest duration.
          type: integer
          format: int64
        sum_ms:
          description: Sum of the durations.
          type: integer
          format: int64
      required:
        - start
        - total
        - failed
        - min_ms
        - max_ms
        - sum_ms
    WebhookListResponse:
      description: Contains the webhooks that the caller may see.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: Oldest first.
          type: array
          items:
            $ref: "#/components/schemas/Webhook"
      required:
        - requestID
        - ret
        - data
    WebhookMaker:
      description: Who chose the receiver of a webhook.
      type: object
      properties:
        user:
          description: The key's user; empty for the server's configured key.
          type: string
        name:
          description: The person of a single sign-on, or "auth.api_key" for the configured key.
          type: string
        key_id:
          description: The key's ID; empty for the configured key.
          type: string
        key_status:
          description: "`ACTIVE`, `EXPIRED` or `REVOKED`; the webhook outlasts its key."
          type: string
        operator:
          description: Whether that is known to be an operator key.
          type: boolean
    WebhookResponse:
      description: Contains one webhook.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        webhook:
          description: Its current state.
          $ref: "#/components/schemas/Webhook"
      required:
        - requestID
        - ret
        - webhook
    WebhookSettings:
      description: creates or changes a webhook. An absent field keeps its value.
      type: object
      properties:
        url:
          description: An http or https URL; a create requires it.
          type: string
        name:
          description: A description of up to 256 bytes.
          type: string
        types:
          description: "Event types such as \"sandbox.terminated\", or kinds such as \"run\"; none: all. A webhook with E2B's types, such as \"sandbox.lifecycle.killed\", gets E2B's payload."
          type: array
          items:
            type: string
        secret:
          description: "Signs the requests: whsec_ and a key in base64, or any other text. By default a create generates one."
          type: string
        enabled:
          description: True by default; when enabled again, it starts with the next event.
          type: boolean
        all_tenants:
          description: Also send the events of hosts and other tenants; needs an operator key.
          type: boolean
    WebhookStatsResponse:
      description: Contains a webhook's statistics.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        data:
          description: The hours that had attempts, oldest first.
          type: array
          items:
            $ref: "#/components/schemas/WebhookHour"
      required:
        - requestID
        - ret
        - data
    WebhookTestResponse:
      description: Contains the result of a test.
      type: object
      properties:
        requestID:
          description: The request's ID, or one that the server generated.
          type: string
        ret:
          description: The outcome as a number and a message.
          $ref: "#/components/schemas/Ret"
        error:
          description: Set if the call failed.
          $ref: "#/components/schemas/Detail"
        warnings:
          description: Parts of the request that had no effect.
          type: array
          items:
            type: string
        delivery:
          description: The attempt, which has an error unless the receiver accepted the event.
          $ref: "#/components/schemas/WebhookDelivery"
      required:
        - requestID
        - ret
        - delivery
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
