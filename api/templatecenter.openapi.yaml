openapi: 3.1.0
info:
  title: Paddock template center
  description: Builds artifacts from images, stores them and serves them to hosts. This API is for the other roles, not for users.
  version: "1"
paths:
  /cube/template/artifact/download:
    get:
      operationId: getCubeTemplateArtifactDownload
      tags:
        - artifacts
      summary: Download an artifact or a byte range of it. Also supports HEAD.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: token
          in: query
          description: the short-lived token, if not sent in a header
          required: false
          schema:
            type: string
        - name: host
          in: query
          description: the host that the tokens were issued to; a revoked one is refused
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
        - artifacts
      summary: Get an artifact's chunk manifest.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: token
          in: query
          description: the short-lived token, if not sent in a header
          required: false
          schema:
            type: string
        - name: host
          in: query
          description: the host that the tokens were issued to; a revoked one is refused
          required: false
          schema:
            type: string
        - name: pack_token
          in: query
          description: a second token, which links to packs need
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
  /cube/template/compat:
    get:
      operationId: getCubeTemplateCompat
      tags:
        - artifacts
      summary: Report which templates are out of date.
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
        - roleToken: []
    post:
      operationId: postCubeTemplateCompat
      tags:
        - artifacts
      summary: Rescan hosts, or adopt the current guest version for a template that has none recorded.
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
        - roleToken: []
  /health:
    get:
      operationId: getHealth
      tags:
        - health
      summary: "Health check: 200 if builds can run, otherwise 503 with the cause."
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        "503":
          description: Service Unavailable
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security: []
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
  /tc/api/v1/artifact/delete:
    post:
      operationId: postTcApiV1ArtifactDelete
      tags:
        - artifacts
      summary: Delete the data and record of an artifact that the master has released.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCDeleteRequest"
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
  /tc/api/v1/artifact/migrate:
    post:
      operationId: postTcApiV1ArtifactMigrate
      tags:
        - artifacts
      summary: Copy an artifact's data to the configured store.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCArtifactRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCArtifactAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/artifact/receipt:
    get:
      operationId: getTcApiV1ArtifactReceipt
      tags:
        - artifacts
      summary: Get the receipt that lists an artifact's inputs.
      parameters:
        - name: artifact_id
          in: query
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
        - roleToken: []
  /tc/api/v1/artifact/stat:
    get:
      operationId: getTcApiV1ArtifactStat
      tags:
        - artifacts
      summary: Check whether an artifact's data exists.
      parameters:
        - name: artifact_id
          in: query
          required: true
          schema:
            type: string
        - name: verify
          in: query
          description: "true: read all of the data and verify it"
          required: false
          schema:
            type: boolean
        - name: depth
          in: query
          description: "chunks: check that every chunk exists; readable: the same, unless a costly check has succeeded within an hour"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCArtifactAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/artifact/upload:
    post:
      operationId: postTcApiV1ArtifactUpload
      tags:
        - artifacts
      summary: Upload an artifact's data as a form with artifact_id, an optional receipt, and file.
      requestBody:
        required: true
        content:
          multipart/form-data:
            schema: {}
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCArtifactAnswer"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/build:
    post:
      operationId: postTcApiV1Build
      tags:
        - artifacts
      summary: Queue a job for building.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCBuildRequest"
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
  /tc/api/v1/export:
    get:
      operationId: getTcApiV1Export
      tags:
        - artifacts
      summary: Download a template as an image archive.
      parameters:
        - name: template_id
          in: query
          required: true
          schema:
            type: string
        - name: name
          in: query
          description: the image's name in the archive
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
        - roleToken: []
  /tc/api/v1/image/resolve:
    post:
      operationId: postTcApiV1ImageResolve
      tags:
        - artifacts
      summary: Look up an image in its registry for a tenant.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/TCImageRequest"
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TCImageResponse"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/upload:
    get:
      operationId: getTcApiV1Upload
      tags:
        - artifacts
      summary: Describe a tenant's upload and restart its time to live.
      parameters:
        - name: ref
          in: query
          required: true
          schema:
            type: string
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Upload"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
    put:
      operationId: putTcApiV1Upload
      tags:
        - artifacts
      summary: Store an upload for a tenant.
      parameters:
        - name: ref
          in: query
          required: true
          schema:
            type: string
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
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
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Upload"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/upload/limits:
    get:
      operationId: getTcApiV1UploadLimits
      tags:
        - artifacts
      summary: Get the limits of a tenant's uploads.
      parameters:
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
          required: false
          schema:
            type: string
      responses:
        "200":
          description: OK
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/UploadLimits"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
  /tc/api/v1/upload/prune:
    post:
      operationId: postTcApiV1UploadPrune
      tags:
        - artifacts
      summary: Remove the uploads and cached steps of a tenant that no build needs.
      parameters:
        - name: tenant
          in: query
          description: "the owner's ID; empty: the operator's tenant"
          required: false
          schema:
            type: string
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
                $ref: "#/components/schemas/PrunedUploads"
        default:
          $ref: "#/components/responses/Refusal"
      security:
        - roleToken: []
components:
  schemas:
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
    RLimit:
      description: Holds per-process resource limits.
      type: object
      properties:
        no_file:
          description: Maximum open files; 0 means 1048576.
          type: integer
          format: int64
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
    TCArtifactAnswer:
      description: Describes an artifact's stored data.
      type: object
      properties:
        status:
          description: "`there`, `uploaded` or `reused`."
          type: string
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
        storage_backend:
          description: "The configured store: \"dir\" or \"s3\"."
          type: string
        object_key:
          description: The artifact's key in the store.
          type: string
        legacy:
          description: The data is still in the legacy directory.
          type: boolean
        ext4_path:
          description: Where the store keeps the artifact.
          type: string
        ext4_sha256:
          description: Set if the data was read.
          type: string
        ext4_size_bytes:
          description: Size of the ext4 image.
          type: integer
          format: int64
      required:
        - status
        - artifact_id
        - storage_backend
        - object_key
        - ext4_size_bytes
    TCArtifactRequest:
      description: Names an artifact.
      type: object
      properties:
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
    TCBuildRequest:
      description: Submits a persisted job to the template center. It is the only way in which credentials reach a builder.
      type: object
      properties:
        job_id:
          description: The job's ID.
          type: string
        template_id:
          description: The template's ID.
          type: string
        request:
          description: The user's request, with its credentials.
          $ref: "#/components/schemas/FromImageRequest"
        envd_data:
          description: The guest agent that the request's envd_sha256 identifies.
          type: string
          contentEncoding: base64
        secrets:
          description: Values of RUN --mount=type=secret.
          type: object
          additionalProperties:
            type: string
            contentEncoding: base64
        trace:
          description: Carries the W3C trace context, so that the build joins the trace.
          type: object
          additionalProperties:
            type: string
      required:
        - job_id
        - template_id
        - request
    TCDeleteRequest:
      description: Identifies an artifact whose data and row are to be deleted.
      type: object
      properties:
        artifact_id:
          description: The ID of the artifact, which is a template's ext4 image.
          type: string
      required:
        - artifact_id
    TCImageRequest:
      description: Names an image in a registry, and who wants to read it.
      type: object
      properties:
        image:
          description: The image's reference.
          type: string
        tenant:
          description: "The owner's ID; empty: the operator's tenant."
          type: string
        username:
          description: The login for a private image.
          type: string
        password:
          description: The password or token of that login.
          type: string
      required:
        - image
    TCImageResponse:
      description: Identifies the image that a reference names at present.
      type: object
      properties:
        digest:
          description: Digest of the platform's manifest.
          type: string
        content_key:
          description: Also changes with the settings that affect a build, such as the image policy.
          type: string
      required:
        - digest
        - content_key
    TCPSocketProbe:
      description: Succeeds when the port accepts a connection.
      type: object
      properties:
        port:
          description: The sandbox's port; the host connects from outside, so not to loopback.
          type: integer
      required:
        - port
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
  responses:
    Refusal:
      description: The request was rejected or failed. The status gives the class of the error, and error.code identifies it.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Envelope"
  securitySchemes:
    artifactToken:
      type: apiKey
      in: header
      name: X-Cube-Artifact-Token
      description: A short-lived token for downloading one artifact.
    roleToken:
      type: apiKey
      in: header
      name: X-Cube-Template-Callback-Token
      description: The token shared by the master and the template center.
